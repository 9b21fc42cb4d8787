package restores

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/storetest"
)

// captures returns a listing with one backup of the group for each letter.
func captures(ids string, group ...string) (l listing) {
	for _, captureID := range ids {
		l.backups = append(l.backups, &nodepb.RepositoryBackup{CaptureId: string(captureID), Group: group})
	}
	return l
}

func TestNewestCaptureIsComplete(t *testing.T) {
	for _, tc := range []struct{ data, wal, want string }{
		{"abc", "abc", "c"},
		{"abc", "ab", "b"}, // the node died between the two volumes
		{"ac", "ab", "a"},
		{"a", "b", ""},
		{"a", "", ""},
	} {
		c := catalog{"data": captures(tc.data, "data", "wal"), "wal": captures(tc.wal, "data", "wal")}
		for name := range c {
			set, err := c.newest(name)
			if set["data"].GetCaptureId() != tc.want || set["wal"].GetCaptureId() != tc.want || (err != nil) != (tc.want == "") {
				t.Errorf("%+v: newest(%s) = %v, %v", tc, name, set, err)
			}
		}
	}
}

func TestAutomaticRestoreFailsWithoutOwnBackup(t *testing.T) {
	v := &clusterpb.Volume{Id: "data", CreatedAt: timestamppb.Now(), Restore: &clusterpb.VolumeRestore{Automatic: true, Phase: volume.RestoreDownloading}}
	for ids, want := range map[string]string{"": "has no backup", "a": "an earlier volume"} {
		change := job{v}.selectBackups(storetest.State(t), catalog{"data": captures(ids)})
		if to := change.GetPutVolumeRestores().GetItems()[0].GetTo(); to.GetPhase() != volume.RestoreFailed || !strings.Contains(to.GetErr(), want) {
			t.Errorf("backups %q: %v, want a failure with %q", ids, to, want)
		}
	}
}
