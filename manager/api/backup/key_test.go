package backup

import (
	"testing"

	"filippo.io/age"

	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestWhenTheKeyIsReplaced(t *testing.T) {
	newRecipient := func() string {
		key, err := age.GenerateX25519Identity()
		if err != nil {
			t.Fatal(err)
		}
		return key.Recipient().String()
	}
	to := func(recipients ...string) *clusterpb.BackupSpec {
		return &clusterpb.BackupSpec{Schedule: "@daily", Destination: "/backups", Recipients: recipients}
	}
	a, b, c := newRecipient(), newRecipient(), newRecipient()
	for name, tt := range map[string]struct {
		next                     *clusterpb.BackupSpec
		rotate, removed, upgrade bool
		want                     string
	}{
		"same recipients":                  {next: to(b, a), want: "kept"},
		"one more":                         {next: to(a, b, c), want: "kept"},
		"one fewer":                        {next: to(a), want: "replaced"},
		"on request":                       {next: to(a, b), rotate: true, want: "replaced"},
		"removal of the schedule":          {want: "kept"},
		"on request, without a schedule":   {rotate: true, want: "error"},
		"same recipients after a removal":  {next: to(a, b), removed: true, want: "kept"},
		"other recipients after a removal": {next: to(c), removed: true, want: "replaced"},
		"one fewer during an upgrade":      {next: to(a), upgrade: true, want: "warning"},
		"on request during an upgrade":     {next: to(a, b), rotate: true, upgrade: true, want: "error"},
	} {
		cluster := &raftpb.CreateCluster{Id: "c1", Format: format.Newest}
		if tt.upgrade {
			cluster.Format = format.Fourth
		}
		st := storetest.State(t, state.CreateCluster(cluster), state.PutBackupSpec(to(a, b)), state.CreateBackupKey([]byte("old")),
			state.PutBackupSet(&clusterpb.BackupSet{Name: "db", Series: []*clusterpb.BackupSeries{{Id: "s"}}, RecipientsDigest: repository.RecipientsDigest(to(a, b))}))
		if tt.removed {
			st = storetest.Apply(t, st, state.PutBackupSpec(nil))
		}
		got := "kept"
		switch change, hazards, err := planSchedule(st, &backuppb.SetBackupScheduleRequest{Spec: tt.next, RotateKey: tt.rotate}); {
		case err != nil:
			got = "error"
		case len(hazards) > 0:
			got = "warning"
		case string(storetest.Apply(t, st, change).Secrets().GetBackupKey()) != "old":
			got = "replaced"
		}
		if got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}
