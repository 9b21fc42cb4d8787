package backupcmd

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/held"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	"github.com/muster/muster/internal/volume/rank"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func TestStartsAlone(t *testing.T) {
	for _, c := range []struct {
		image, variable string
		stackSize       int
		want            bool
	}{
		{"postgres:17", "POSTGRES_HOST_AUTH_METHOD=trust", 2, true},
		{"registry:5000/library/mysql@sha256:00", "MYSQL_ROOT_HOST=%", 2, true},
		{"wiki", "HOST=0.0.0.0", 1, true},
		{"wiki", "", 2, false},
		{"redis/insight", "", 2, false},
		{"wiki", "DB=postgres://db.example.org", 1, false},
		{"bitnami/postgresql", "POSTGRESQL_MASTER_HOST=primary", 2, false},
	} {
		s := &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: c.image, Env: []string{c.variable}}}}}
		s.Task.Networks = []*clusterpb.AttachmentSpec{{Network: "shop_default"}}
		if got := startsAlone(s, c.stackSize); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestDoubtfulCopiesNeedTheirName(t *testing.T) {
	later, group := &timestamppb.Timestamp{Seconds: 1}, []string{"data", "wal"}
	v := &controlpb.VolumeView{Standby: &controlpb.StandbyView{Round: &clusterpb.StandbyRound{CapturedAt: later}, Obstacle: "no image"}}
	in := rank.Input{Name: "data", View: v, Repositories: map[string]rank.Repository{"data": repositoryOf(v, []*backuppb.VolumeBackup{
		{Backup: &nodepb.RepositoryBackup{Id: "good", Group: group}},
		{Backup: &nodepb.RepositoryBackup{Id: "former", Series: "old", At: later}, Former: true},
		{Backup: &nodepb.RepositoryBackup{Id: "failed", Series: "old", At: later}, Former: true, TestFailedAt: later},
	})}, Snapshots: []*nodepb.VolumeSnapshot{
		{Id: "move", Name: held.SupersededName("move"), CreatedAt: later, Group: group},
		{Id: "torn", CreatedAt: later, Group: group, Consistency: snapshothook.Unprepared},
		{Id: "partial", CreatedAt: later, Group: group[:1]},
	}}
	for ref, want := range map[string]string{"": "good", "fa": "failed", "torn": "torn", "standby": "standby", "f": "", "other": ""} {
		if got, err := choose(rank.Copies(in), ref); got.Label != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", ref, got.Label, err, want)
		}
	}
	v.Holders = []*controlpb.VolumeHolder{{Down: true, Volume: &clusterpb.NodeVolume{}}}
	if got, err := choose(rank.Copies(in), ""); err == nil {
		t.Errorf("a lost volume's blocked standby is given up for %q", got.Label)
	}
}

func TestServiceWithoutNetworkStartsAlone(t *testing.T) {
	for variable, want := range map[string]bool{"TITLE=wiki": true, "DB_HOST=db.example.org": false} {
		s := &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "wiki", Env: []string{variable}}}}}
		if got := startsAlone(s, 2); got != want {
			t.Errorf("%s: got %t", variable, got)
		}
	}
}

func TestSnapshotOfSplitVolumeNeedsItsName(t *testing.T) {
	data := &clusterpb.NodeVolume{}
	v := &controlpb.VolumeView{Holders: []*controlpb.VolumeHolder{{NodeId: "a", Volume: data}, {NodeId: "b", Volume: data}}}
	if got, err := choose(rank.Copies(rank.Input{View: v, Snapshots: []*nodepb.VolumeSnapshot{{Id: "s", NodeId: "a"}}}), ""); err == nil {
		t.Errorf("chose %q", got.Label)
	}
}

func TestOptionsHint(t *testing.T) {
	for message, want := range map[string]string{
		`node "w1" has a lease: add --host-off`:             ` (for that option, use "muster volume failover")`,
		`run "muster node update --availability active w2"`: "",
	} {
		if got := (step{Copy: rank.Copy{Kind: rank.Standby}}).optionsHint(message); got != want {
			t.Errorf("%s: got %q", message, got)
		}
	}
}

func TestNotesNameTheirSubjectOnce(t *testing.T) {
	row := statusRow{Exposure: &backuppb.Exposure{Kind: "volume", Name: "db"}, missing: []string{"volume db: torn", "no backup"}}
	if got := strings.Join(statusNotes([]statusRow{row}), "; "); got != "volume db: torn; volume db: no backup" {
		t.Errorf("got %q", got)
	}
}
