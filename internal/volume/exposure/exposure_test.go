package exposure

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/rank"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// backedUp returns an inventory whose volume db has a backup on w1.
func backedUp() Inventory {
	at := &timestamppb.Timestamp{Seconds: 100}
	view := &controlpb.VolumeView{
		Volume:     &clusterpb.Volume{Spec: &clusterpb.VolumeSpec{Name: "db"}},
		Holders:    []*controlpb.VolumeHolder{{Hostname: "w1", Volume: &clusterpb.NodeVolume{CreatedAt: at}}},
		Protection: &clusterpb.VolumeProtection{BackupSchedule: "@daily"},
	}
	r := rank.Repository{Backups: []*nodepb.RepositoryBackup{{Id: "a", Hostname: "w1", At: at, SizeBytes: 1}}}
	return Inventory{
		Schedule: &clusterpb.BackupSchedule{}, StateBackupAt: at, Volumes: []Volume{{View: view, Repositories: map[string]rank.Repository{"db": r}}},
	}
}

func TestRowOfAVolume(t *testing.T) {
	lowSpace := func(name string, severity clusterpb.Finding_Severity) func(*Inventory) {
		return func(inv *Inventory) {
			inv.Findings = []*clusterpb.Finding{{Code: "staging-space-low", Key: "volume " + name, Severity: severity}}
		}
	}
	for name, tt := range map[string]struct {
		change func(*Inventory)
		want   string // the start of: the cluster's loss, Unprotected, the number of findings, the gaps
	}{
		"backed up":       {func(*Inventory) {}, "EXTENT_CHANGES false 0 []"},
		"little space":    {lowSpace("db", finding.SeverityWarning), "EXTENT_CHANGES false 1"},
		"a full disk":     {lowSpace("db", finding.SeverityError), "EXTENT_CHANGES true 1"},
		"another's disk":  {lowSpace("other", finding.SeverityError), "EXTENT_CHANGES false 0"},
		"no state backup": {func(inv *Inventory) { inv.StateBackupAt = nil }, "EXTENT_EVERYTHING true"},
		"only a removed volume's backup": {
			func(inv *Inventory) { inv.Volumes[0].View.Volume.CreatedAt = &timestamppb.Timestamp{Seconds: 200} }, "EXTENT_EVERYTHING true",
		},
		"a second copy without a backup": {
			func(inv *Inventory) {
				v := inv.Volumes[0].View
				v.Holders = append(v.Holders, &controlpb.VolumeHolder{Hostname: "w2", Volume: &clusterpb.NodeVolume{}})
			}, "EXTENT_EVERYTHING true",
		},
		"anonymous": {
			func(inv *Inventory) {
				inv.Volumes[0].View.Holders[0].Volume.Anonymous = &clusterpb.AnonymousVolume{Target: "/data"}
			},
			"EXTENT_EVERYTHING true 0 [it is anonymous, so the next task starts without its data: mount a named volume at /data]",
		},
	} {
		inv := backedUp()
		tt.change(&inv)
		e := inv.Rows()[1]
		if got := fmt.Sprintf("%v %t %d %v", e.GetClusterLoss().GetExtent(), e.GetUnprotected(), len(e.GetFindings()), e.GetGaps()); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
