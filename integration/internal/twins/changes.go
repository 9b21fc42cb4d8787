package twins

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/healthy"
)

// CompareChanges runs only the update, for the changes of real applications. The tolerance for an occasional client
// includes the time between its requests.
func CompareChanges(t *testing.T) {
	t.Helper()
	// migrationTime covers the migrations of the slowest row, and the delays between its replicas.
	const migrationTime = 2 * time.Minute
	workloads := selectWorkloads(t, healthy.Changes())
	pairs := startCluster(t, workloads).newPairs(workloads)
	pairs = forEach(pairs, concurrentPairs, func(p *pair) {
		p.guarded.extraTime, p.twin.extraTime = migrationTime, migrationTime
		p.create()
		p.startClients(probeInterval)
		p.compare(update)
	})
	t.Logf("%d of %d changes passed", len(pairs), len(workloads))
}
