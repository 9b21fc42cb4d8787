package dashboard_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
)

// In a cluster with many nodes and a long log, the first response omits usage and old events. The first live update
// adds them.
func TestFirstResponseDefersSlowParts(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 16, KeepStats: true}, func(ctx context.Context, c *cluster.Cluster) {
		runOnM1(ctx, c, "service create --name old nginx:1")
		task := "/tasks/" + c.Serving("old")[0].GetId() + "/events"
		for i := range 260 {
			runOnM1(ctx, c, fmt.Sprint("volume create v", i))
		}
		viewer := visitor.WithLink(c, session.Viewer)
		for _, path := range []string{"/", "/nodes"} {
			viewer.Expect("GET "+path, 200, "used loading… reserved 0", "!unknown|have reported")
			viewer.Follow(path).Await(time.Minute, `used 0 \(0%\) reserved 0`)
		}
		viewer.Expect("GET /nodes/w1", 200, `used 0 \(0%\)`, "!loading…")
		for path, want := range map[string]string{"/services/old/events": "service old created", task: `task old\.1 start`} {
			viewer.Expect("GET "+path, 200, "Loading earlier events… Load them now", "!No failures|No events", "!"+want)
			viewer.Follow(path).Await(time.Minute, want)
		}
		viewer.Expect("GET /services/old/events?show=notable", 200, "service old created", "!Loading")
		viewer.Expect("GET /events", 200, "volume v259 created", "These are the last 100", "!Loading")
	})
}
