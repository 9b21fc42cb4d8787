package rollouts

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/spec"
)

// TestStackPacing counts the monitor periods that an update of five replicas takes on the fake clock. At the default
// pace, the three tasks after the first are monitored together, because that is half of the replicas.
func TestStackPacing(t *testing.T) {
	const file = `services: {web: {image: %s, ports: ["8080:80"], deploy: {replicas: 5, %s}}}`
	for name, tt := range map[string]struct {
		settings string
		periods  int
	}{
		"no settings":     {"", 3},
		"no period":       {"update_config: {failure_action: rollback}", 3},
		"explicit period": {"update_config: {monitor: 5s}", 5},
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
				deploy := func(image string) {
					out := c.Leader().MusterWith(ctx, fmt.Sprintf(file, image, tt.settings), "stack", "deploy", "-c", "-", "app")
					if out.Status != 0 {
						c.T().Fatalf("deploy %s: %+v", image, out)
					}
				}
				deploy("v1")
				start := time.Now()
				deploy("v2")
				took := time.Since(start)
				if int(took/spec.DefaultMonitor) != tt.periods {
					c.T().Errorf("the update took %v, want %d monitor periods", took, tt.periods)
				}
			})
		})
	}
}
