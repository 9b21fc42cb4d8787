package nodes

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

// TestStoppedDaemonHasOneRemedy checks the advice after an announced stop. Only a manager needs the unlock key.
func TestStoppedDaemonHasOneRemedy(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		o.Run(c.Nodes["m1"], "swarm update --autolock", 0, "")
		c.StopGracefully(c.Nodes["w1"])
		c.StopGracefully(c.Nodes["m3"])
		time.Sleep(2 * time.Minute)
		for name, remedy := range map[string]string{
			"w1": "On w1: systemctl start muster\n",
			"m3": "On m3: systemctl start muster, then muster swarm unlock\n",
		} {
			o.Run(c.Nodes["m1"], "findings", 0, "daemon-stopped ("+name+"): "+remedy)
			o.Run(c.Nodes["m1"], "node why "+name, 6, "What to do:\n  "+remedy)
		}
	})
}
