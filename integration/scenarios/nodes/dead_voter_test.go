package nodes

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
)

// TestNewManagerBesideDeadOne checks that each way to add a manager warns while another is dead, and only then.
func TestNewManagerBesideDeadOne(t *testing.T) {
	const warning = `needs 3 of 4 managers and has 3, so the next failure loses it: bring back m3, or run "muster node demote m3"`
	for _, line := range []string{"swarm join", "node promote w1", "node promote -d w1", "node update --role manager w1"} {
		for name, isDead := range map[string]bool{"dead": true, "healthy": false} {
			t.Run(line+"/"+name, func(t *testing.T) {
				cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
					on, args := c.Nodes["m1"], strings.Fields(line)
					if line == "swarm join" {
						token := strings.TrimSpace(on.Muster(ctx, "swarm", "join-token", "-q", "manager").Out)
						on, args = c.Nodes["i1"], append(args, "--token", token, on.ControlAddr())
					}
					if isDead {
						c.PowerOff(c.Nodes["m3"])
						time.Sleep(time.Minute)
					}
					r := on.Muster(ctx, args...)
					if r.Status != 0 || strings.Contains(r.Err, warning) != isDead || strings.Contains(r.Err, "quorum") != isDead {
						c.T().Errorf("got %+v, want success, and the warning %q only beside a dead manager", r, warning)
					}
				})
			})
		}
	}
}
