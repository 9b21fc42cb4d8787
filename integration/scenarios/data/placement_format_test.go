package data

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/format"
)

// A manager of an earlier release cannot parse these keys, and can become the leader until the upgrade is finalized.
func TestNewPlacementKeysNeedAFinalizedUpgrade(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Third)
		o.Restart(o.Nodes["m1"])
		o.AwaitSessions(time.Minute, "w1", "w2")
		o.do("service create --detach --name web --constraint node.role==manager --placement-pref spread=node.labels.Zone app:1")
		flags := []string{"--constraint-add Node.Role==manager", "--affinity-add node.Labels.a==b", "--placement-pref-add spread=node.id"}
		for _, flag := range flags {
			o.RunWithInput("m1", "", "service update --detach "+flag+" web", 1, "needs state format 4")
		}
		o.do("swarm upgrade --finalize")
		for _, flag := range flags {
			o.do("service update --detach " + flag + " web")
		}
	})
}

func TestRequiredAffinityNeedsAFinalizedUpgrade(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Fourth)
		o.Restart(o.Nodes["m1"])
		o.AwaitSessions(time.Minute, "w1", "w2")
		const create = "service create --detach --name web --affinity service!=web,required app:1"
		o.RunWithInput("m1", "", create, 1, "needs state format 5")
		o.do("swarm upgrade --finalize", create)
	})
}
