package nodes

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// TestReconnectedManagerDoesNotDeposeLeader covers a manager that started elections while it was partitioned. When it
// reconnects, it must neither depose the leader nor delay any write.
func TestReconnectedManagerDoesNotDeposeLeader(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		leader := c.Leader()
		cut := c.Others(leader)[0]
		for _, away := range []time.Duration{3 * time.Second, time.Minute} {
			c.Isolate(cut)
			time.Sleep(away)
			c.Heal()
			for healed := time.Now(); time.Since(healed) < 10*time.Second; {
				start := time.Now()
				_, err := scenario.Services(c.On(leader)).CreateService(ctx, &controlpb.CreateServiceRequest{Spec: cluster.Spec(fmt.Sprint("s", start.UnixNano()), 0)})
				if took := time.Since(start); err != nil || took > 200*time.Millisecond {
					t.Fatalf("%v after the partition healed, a write took %v (want at most 200ms): %v", start.Sub(healed), took, err)
				}
				if now := c.Leader(); now != leader {
					t.Fatalf("%v after the partition healed, the leader is %s, want %s", time.Since(healed), now.Name, leader.Name)
				}
				time.Sleep(50 * time.Millisecond)
			}
		}
	})
}
