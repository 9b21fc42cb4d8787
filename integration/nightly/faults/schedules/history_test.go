package schedules

import (
	"context"
	"fmt"
	"maps"
	legacyrand "math/rand"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/muster/muster/integration/cluster"
)

// An actor takes the turns of a history.
type actor interface{ *operator | *owner }

// actionOf is something that an actor does, or that happens to one.
type actionOf[T actor] struct {
	name string
	// weight is the relative chance of the action whenever it is possible. Actions that are rarely possible have a high
	// weight, so that schedules reach deep into an incident.
	weight   int
	possible func(T) bool
	do       func(T)
}

// turnOf is one action in a history. The action takes its arguments from the seed and the current situation, so a turn
// keeps its meaning when earlier ones are removed.
type turnOf[T actor] struct {
	action *actionOf[T]
	seed   uint64
}

// outcomeOf is the result of one cluster's history.
type outcomeOf[T actor] struct {
	turns      []turnOf[T]
	transcript []string
	reached    map[string]int
	violation  error
}

type (
	action  = actionOf[*operator]
	turn    = turnOf[*operator]
	outcome = outcomeOf[*operator]
)

func (r outcomeOf[T]) String() string {
	return fmt.Sprintf("%v\nafter these %d steps:\n%s", r.violation, len(r.turns), strings.Join(r.transcript, "\n"))
}

// choose returns one of the possible actions.
func choose[T actor](r *rand.Rand, all []actionOf[T], who T) *actionOf[T] {
	var lots []*actionOf[T]
	for i, a := range all {
		if a.possible(who) {
			lots = append(lots, slices.Repeat([]*actionOf[T]{&all[i]}, a.weight)...)
		}
	}
	return pick(r, lots)
}

// coverage returns the names under which a history counts actions and branches.
func coverage[T actor](all []actionOf[T], marked []branch) (names []string) {
	for _, a := range all {
		names = append(names, a.name)
	}
	for _, b := range marked {
		names = append(names, string(b))
	}
	return names
}

// sweep plays MUSTER_SCHEDULES schedules, from the seed MUSTER_TEST_SEED, and shrinks the first failure. required returns
// the names that a run of the given length must reach.
func sweep[T actor](t *testing.T, run func(*testing.T, uint64, []turnOf[T]) outcomeOf[T], required func(schedules uint64) []string) {
	t.Helper()
	seed, want := uint64(1), setting(t, "MUSTER_SCHEDULES", defaultSchedules)
	if os.Getenv("MUSTER_SCHEDULES") != "" {
		seed = rand.Uint64N(1e9)
	}
	seed = setting(t, "MUSTER_TEST_SEED", seed)
	t.Logf("MUSTER_TEST_SEED=%d MUSTER_SCHEDULES=%d", seed, want)

	reached, done := make(map[string]int), uint64(0)
	unreached := func() []string {
		return slices.DeleteFunc(required(want), func(name string) bool { return want < defaultSchedules || reached[name] > 0 })
	}
	// Runs of one seed can differ, so continue for a while if something has not been reached yet.
	for ; done < want || done < want+2*defaultSchedules && len(unreached()) > 0; done += schedulesPerHistory {
		r := run(t, seed, nil)
		if r.violation != nil {
			rerun := func(turns []turnOf[T]) outcomeOf[T] { return run(t, seed, turns) }
			t.Fatalf("%s\n%s", shrink(r, rerun), replayHint(t, seed, schedulesPerHistory, 5))
		}
		for name, n := range r.reached {
			reached[name] += n
		}
		seed = rand.New(rand.NewPCG(seed, 2)).Uint64N(1e9)
	}
	var counts []string
	for _, name := range slices.Sorted(maps.Keys(reached)) {
		counts = append(counts, fmt.Sprintf("%6d %s", reached[name], name))
	}
	t.Logf("%d schedules reached:\n%s", done, strings.Join(counts, "\n"))
	for _, name := range unreached() {
		t.Errorf("never reached: %s", name)
	}
}

// driver runs an actor's commands, and records them.
type driver struct {
	*journal
	cluster *cluster.Cluster
	ctx     context.Context
	rand    *rand.Rand // of the current turn
}

// withDriver calls f with a new cluster. The seed determines its layout, IDs, keys and raft's timers. A single
// thread makes the order of goroutines more repeatable, but Go cannot seed select, map order or math/rand/v2.
func withDriver(t *testing.T, seed uint64, config func(*rand.Rand) cluster.Config, f func(driver)) outcome {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	j := &journal{outcome: outcome{reached: make(map[string]int)}}
	t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
		cryptotest.SetGlobalRandom(t, seed)
		legacyrand.Seed(int64(seed)) //nolint:staticcheck // raft uses the global source
		r := rand.New(rand.NewPCG(seed, 0))
		cfg, dir := config(r), t.TempDir()
		defer func() {
			if t.Failed() {
				t.Logf("the steps were:\n%s", strings.Join(j.transcript, "\n"))
			}
		}()
		// A controller that never stops proposing also stops the fake clock.
		defer time.AfterFunc(realTimeLimit, func() {
			j.mu.Lock()
			defer j.mu.Unlock()
			debug.SetTraceback("all")
			panic(fmt.Sprintf("seed %d is stuck after these steps:\n%s", seed, strings.Join(j.transcript, "\n")))
		}).Stop()
		cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
			c.WorkDir = dir
			f(driver{j, c, ctx, r})
		})
	})
	return j.outcome
}

// run runs a command on a host, with the given standard input.
func (d *driver) run(n *cluster.Node, input, line string) cluster.Output {
	ctx, cancel := context.WithTimeout(d.ctx, commandTimeout)
	defer cancel()
	args := strings.Fields(line)
	d.notef("%s$ muster %s", n.Name, strings.Join(args, " "))
	out := n.MusterWith(ctx, input, args...)
	if out.Status != 0 {
		lines := strings.Split(strings.TrimSpace(out.Err), "\n")
		i := max(0, slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, "muster:") }))
		d.notef("#    exit status %d: %s", out.Status, lines[i])
	}
	return out
}

// await reports the check's violation if it lasts for convergeTimeout.
func (d *driver) await(check func() error) {
	deadline := time.Now().Add(convergeTimeout)
	for delay := tickPeriod; !d.failed(); delay = min(2*delay, 8*time.Second) {
		err := check()
		if err == nil || d.isKnown(err) {
			return
		}
		if time.Now().After(deadline) {
			d.report(err)
		}
		time.Sleep(delay)
	}
}
