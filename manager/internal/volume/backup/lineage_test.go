package backup

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestImageOfAnotherClusterIsKept(t *testing.T) {
	inScene(t, func(s *scene) {
		s.propose(state.PutBackupSet(&clusterpb.BackupSet{
			Name: state.ImageBackups, Series: []*clusterpb.BackupSeries{{Id: "s"}}, Images: map[string]uint64{"sha256:a": 5},
		}))
		list := []*nodepb.RepositoryBackup{{Id: "a", ImageDigest: "sha256:a", At: timestamppb.Now()}}
		for age, want := range map[time.Duration]int{time.Hour: 1, -time.Hour: 0} {
			other := &backuppb.File{Name: backup.FileName{ClusterID: "c1", At: time.Now().Add(-age), Index: 1 << 50}.String(), OtherCluster: true}
			if got := expiredImages(s.store.State(), list, []*backuppb.File{other}); len(got) != want {
				t.Errorf("with another cluster's file of age %s, %v expire", age, got)
			}
		}
	})
}
