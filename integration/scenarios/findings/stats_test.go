package findings

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
)

// TestStatsStreamSurvivesQuorumLoss checks that a stream shows new tasks, continues without a leader
// and does not repeat its warning with every table.
func TestStatsStreamSurvivesQuorumLoss(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 2, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		streaming, interrupt := context.WithCancel(ctx)
		defer interrupt()
		done := make(chan cluster.Output, 1)
		go func() { done <- c.Nodes["m1"].Muster(streaming, "stats", "--format", "{{.MemUsage}}") }()
		time.Sleep(time.Second)

		cluster.SetUsage(c, "web", cluster.Usage{MemoryBytes: 1 << 20})
		c.CreateService("web", 1)
		time.Sleep(4 * time.Second) // crash m2 between two refreshes of the stats table
		c.Crash(c.Nodes["m2"])
		time.Sleep(5 * time.Second)
		cluster.SetUsage(c, "web", cluster.Usage{MemoryBytes: 2 << 20})
		time.Sleep(12 * time.Second)
		interrupt()

		r := <-done
		lines := slices.Compact(slices.Collect(strings.Lines(r.Out)))
		if strings.Join(lines, "") != "1MiB / 64GiB\n2MiB / 64GiB\n" || strings.Count(r.Err, "node m2 are omitted") != 1 || r.Status != command.ExitInterrupted {
			c.T().Errorf("%+v", r)
		}
	})
}
