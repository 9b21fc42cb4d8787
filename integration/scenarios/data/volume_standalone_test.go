package data

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/worker/volumes"
)

const deployDB = "service create -d --name db --mount source=data,target=/d redis"

// offline changes a node's volume store while its daemon is stopped.
func (o volumeOperator) offline(node string, change func(*volumes.Store)) {
	o.T().Helper()
	o.StopGracefully(o.Nodes[node])
	change(volumes.New(filepath.Dir(filepath.Dir(cluster.VolumeDir(o.Nodes[node], "data")))))
	o.Restart(o.Nodes[node])
	o.AwaitSessions(time.Minute, node)
	time.Sleep(time.Second)
}

// writeInContainer writes to the volume "data" as a standalone container does.
func (o volumeOperator) writeInContainer(node string) {
	o.T().Helper()
	o.offline(node, func(s *volumes.Store) {
		container := id.NewStandalone()
		_, err := s.Volume(o.T().Context(), container, 0, &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}})
		o.must(err)
		o.write(node, "data")
		o.must(s.Release(container, nil))
	})
}

func TestServiceWaitsForContainerData(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Third)
		o.Restart(o.Nodes["m1"])
		o.writeInContainer("w1")
		o.do("node update --availability drain w1", deployDB)
		o.expectBlocked("db", "its volume data is on node w1")
		o.RunWithInput("m1", "", "volume choose --empty data", 1, "needs state format 4")
		o.do("swarm upgrade --finalize")
		o.expectBlocked("db", "its volume data is on node w1")
		o.RunWithInput("w1", "", "swarm leave --force", 0, "volume data")
		o.expectBlocked("db", "which was removed")
		o.join("w1")
		o.awaitRunningOn("db", "w1")
	})
}

func TestContainerCopyCountsOnlyIfChosen(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		o.do("service rm db")
		o.writeInContainer("w2")
		o.RunWithInput("m1", "", createDB, 0, "not the separate copy that containers wrote on node w2")
		o.awaitRunningOn("db", "w1")
		o.do("volume choose --node w2 data")
		o.awaitRunningOn("db", "w2")
	})
}

func TestStrayContainerCopiesAreReported(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.writeInContainer("w1")
		o.writeInContainer("w2")
		o.RunWithInput("m1", "", "service create -d --name db --constraint node.hostname==w1 --mount source=data,target=/d redis", 0,
			"containers wrote separate copies of volume data on nodes w1")
		o.awaitRunningOn("db", "w1")
		o.do("service rm db")
		time.Sleep(time.Minute)
		o.RunWithInput("m1", "", "volume rm data", 0, "standalone copy of volume data stays on node w2")
	})
}

func TestRemovedContainerCopyIsMissingOnlyIfNeeded(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		remove := func(s *volumes.Store) { o.must(volumes.Local{Store: s}.Remove("data")) }
		o.writeInContainer("w1")
		o.offline("w1", remove)
		o.RunWithInput("m1", "", "volume inspect data", 1, "")
		o.writeInContainer("w1")
		o.do("node update --availability drain w1", deployDB)
		o.offline("w1", remove)
		o.expectBlocked("db", "has disappeared from node w1")
	})
}
