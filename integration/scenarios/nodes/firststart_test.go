package nodes

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

// TestInterruptedFirstStartIsNotHidden deploys a database whose second start skips the import and is healthy.
func TestInterruptedFirstStartIsNotHidden(t *testing.T) {
	const file, warning = "services: {db: {image: db}}", "the first start on a new volume was interrupted"
	for name, tt := range map[string]struct {
		imports, exits time.Duration
		status         int
		output         string
	}{
		"the import outlasts the retries":  {imports: 5 * time.Minute},
		"the import outlasts the deadline": {imports: time.Hour, status: 1, output: warning},
		"the import fails":                 {imports: time.Hour, exits: 2 * time.Minute, output: warning},
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
				check := &clusterpb.HealthCheck{Test: []string{"CMD", "check"}}
				c.Script("db", executortest.Behaviour{Health: check, NewVolume: "/data", HealthyAfter: tt.imports, ExitAfter: tt.exits, Exit: scenario.Exit(1)})
				defer time.AfterFunc(time.Minute, func() { c.Script("db", executortest.Behaviour{Health: check}) }).Stop()
				scenario.Operator{Cluster: c}.RunWithInput("m1", file, "stack deploy --quiet -c - shop", tt.status, tt.output)
			})
		})
	}
}
