package data

import (
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/volumes"
)

// fillInContainer creates standalone volumes that contain the node's name, and waits for their backups.
func (o *restoreOperator) fillInContainer(node string, labels map[string]string, names ...string) {
	o.T().Helper()
	o.offline(node, func(s *volumes.Store) {
		container := id.NewStandalone()
		for i, name := range names {
			_, err := s.Volume(o.T().Context(), container, i, &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name, Labels: labels}})
			o.must(err)
		}
		o.fill(node, node, names...)
		o.must(s.Release(container, nil))
	})
	o.awaitBackups(names...)
}

func TestRestoreSparesStandaloneVolumeOfAnotherNode(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fillInContainer("w1", nil, "box")
		backup := o.Repositories.Backups("/box")[0].GetId()
		o.fillInContainer("w2", nil, "box")
		o.fill("w1", "mistake", "box")
		o.do("volume backups restore -f --node w1 box " + backup)
		o.expectContent("w1", "w1", "box")
		o.muster("volume backups create box", 0, "box on w2")
		if copies := state.VolumeCopies(o.State(), "box"); len(copies) != 2 {
			o.T().Errorf("the current copies are %v, want both", copies)
		}
	})
}

func TestRestoreSupersedesTheDataOfAServiceWithAStrayCopy(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fillInContainer("w2", nil, "data", "wal")
		o.do("volume backups restore -f --node w2 data")
		o.expectDB("w2", "saved")
	})
}

func TestRestoredStandaloneVolumeNeedsAnAdmin(t *testing.T) {
	for name, restore := range map[string]string{"backup": "volume backups restore -f box", "snapshot": "volume snapshot restore -f box s"} {
		t.Run(name, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				ctx := o.T().Context()
				o.fillInContainer("w2", nil, "box")
				o.do("volume update --backup hourly box", "volume snapshot create --name s box", restore)
				time.Sleep(time.Second)
				ci := scenario.ConnectUser(ctx, o.Cluster, "ci", "deployer")
				defer ci.Close()
				ci.Expect(ctx, `BackupVolume name:"box"`, scenario.NeedsAdmin)
			})
		})
	}
}

func TestRemovedVolumeReturnsToItsNode(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		for _, node := range []string{"w1", "w2"} {
			name := "box-" + node
			o.fillInContainer(node, nil, name)
			o.offline(node, func(s *volumes.Store) { o.must(volumes.Local{Store: s}.Remove(name)) })
			o.muster("volume backups restore "+name, 0, "restored on node "+node)
		}
	})
}

func TestTotalLossKeepsVolumesOfContainersTogether(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fillInContainer("w2", map[string]string{"com.docker.compose.project": "shop"}, "shop_data", "shop_wal")
		o.fillInContainer("w2", nil, "box", "box-wal")
		o.do("swarm backup schedule run")
		o.loseAll()
		out := o.restoreCluster("bucket", 0, "")
		o.joinRestored("i2")
		o.joinRestored("i3")
		_, removeLostNodes, _ := strings.Cut(out, "\n  muster ")
		o.muster(removeLostNodes, 0, "")
		restoreOf := func(name string) *clusterpb.VolumeRestore {
			o.awaitPhase(name, volume.RestoreDone)
			v, _ := o.State().Volume(name)
			return v.GetRestore()
		}
		for name, other := range map[string]string{"shop_data": "shop_wal", "box": "box-wal"} {
			if a, b := restoreOf(name), restoreOf(other); a.GetNodeId() != b.GetNodeId() || a.GetId() != b.GetId() {
				o.T().Errorf("%s and %s were restored separately: %v and %v", name, other, a, b)
			}
		}
		if restoreOf("box").GetId() == restoreOf("shop_data").GetId() {
			o.T().Error("the project depends on the restore of unrelated volumes")
		}
	})
}
