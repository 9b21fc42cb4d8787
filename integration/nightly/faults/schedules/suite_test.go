// Disable the post-quantum key exchange, because it takes most of a handshake's time under the race detector.
// Prefer X25519 to the much slower P-384, which would be next.
//go:debug tlsmlkem=0
//go:debug tlsdemote256ecc=0

package schedules

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// schedulesPerCluster is large enough that each cluster gets every kind of fault.
const schedulesPerCluster = 10

// TestSchedules runs MUSTER_SCHEDULES schedules, rounded up to whole clusters. The first
// cluster has the seed MUSTER_TEST_SEED, and each cluster generates the seed of the next.
func TestSchedules(t *testing.T) {
	seed, want := setting(t, "MUSTER_TEST_SEED", rand.Uint64N(1e9)), setting(t, "MUSTER_SCHEDULES", 2*schedulesPerCluster)
	t.Logf("MUSTER_TEST_SEED=%d MUSTER_SCHEDULES=%d", seed, want)
	var sum totals
	t.Cleanup(func() { t.Log(&sum) })
	for planned := uint64(0); planned < want; planned += schedulesPerCluster {
		own := seed
		t.Run(fmt.Sprint("seed ", own), func(t *testing.T) {
			t.Parallel()
			runCluster(t, own, &sum)
		})
		seed = rand.New(rand.NewPCG(seed, 2)).Uint64N(1e9)
	}
}

// replayHint returns the command that runs a failed cluster's schedules again, a number of times.
func replayHint(t *testing.T, seed, schedules uint64, times int) string {
	t.Helper()
	test, _, _ := strings.Cut(t.Name(), "/")
	return fmt.Sprintf("to replay it: MUSTER_TEST_SEED=%d MUSTER_SCHEDULES=%d go test -count=%d -run '^%s$' ./integration/nightly/faults/schedules",
		seed, schedules, times, test)
}

func runCluster(t *testing.T, seed uint64, sum *totals) {
	t.Helper()
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(replayHint(t, seed, schedulesPerCluster, 20))
		}
	})
	r := rand.New(rand.NewPCG(seed, 0))
	cfg := pick(r, []cluster.Config{{Managers: 3}, {Managers: 3, Workers: 1}, {Managers: 3, Workers: 1}, {Managers: 5}})
	// If the log keeps only a few entries, a manager that was down needs a snapshot to catch up.
	cfg.Seed, cfg.LogBytes = seed, pick(r, []int{0, 1 << 9})
	withTrial(t, cfg, func(tr *trial) {
		defer sum.add(tr)
		tr.CreateService(workload, 2)
		tr.Script(slowWorkload, scenario.StartsAfter(slowStart))
		tr.CreateService(slowWorkload, 1, func(s *clusterpb.ServiceSpec) { pod.Main(s.GetTask()).Image = slowWorkload })
		tr.Eventually("the slow task", func() bool { return len(tr.Serving(slowWorkload)) == 1 })
		for i := range schedulesPerCluster {
			if err := tr.schedule(r); err != nil {
				tr.T().Errorf("schedule %d: %v", i+1, err)
			}
			if tr.T().Failed() {
				return
			}
			sum.schedules.Add(1)
		}
		if err := errors.Join(tr.await(tr.converged), tr.Invariants.Check(), tr.Invariants.CompareReplicas()); err != nil {
			tr.T().Error(err)
		}
	})
}

// totals counts the operations that a run exercised.
type totals struct{ schedules, reads, writes, terms, snapshots atomic.Int64 }

func (s *totals) add(tr *trial) {
	s.reads.Add(tr.clients.reads.Load())
	s.writes.Add(tr.clients.writes.Load())
	s.terms.Add(tr.Invariants.Terms.Load())
	s.snapshots.Add(tr.Invariants.Snapshots.Load())
}

func (s *totals) String() string {
	return fmt.Sprintf("%d schedules passed: %d writes, %d reads, %d leaders, %d snapshots installed",
		s.schedules.Load(), s.writes.Load(), s.reads.Load(), s.terms.Load(), s.snapshots.Load())
}

func setting(t *testing.T, name string, otherwise uint64) uint64 {
	t.Helper()
	if os.Getenv(name) == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// TestSuiteCanFail violates the guarantees on purpose.
func TestSuiteCanFail(t *testing.T) {
	withTrial(t, cluster.Config{Managers: 3}, func(tr *trial) {
		t, r := tr.T(), rand.New(rand.NewPCG(1, 0))
		caught := func(desc string) {
			tr.repair(tr.nodes...)
			if err := tr.clients.check(tr.ctx, r); !errors.Is(err, errNotLinearizable) {
				t.Errorf("%s was not detected: %v", desc, err)
			}
		}

		old := tr.Leader()
		tr.Isolate(old)
		tr.clients.start(call.AcceptStale(tr.ctx), r, old)
		tr.clients.calls.Wait()
		caught("a stale read")

		before := tr.State().Index
		if err := tr.clients.write(tr.ctx, r, operation{object: register, verb: write}); err != nil {
			t.Fatal(err)
		}
		for _, n := range tr.nodes {
			tr.Crash(n)
			n.Faults.LoseEntriesAfter(before)
		}
		caught("a lost write")
	})
}
