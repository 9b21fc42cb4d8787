// Let rand.Seed seed raft's timers.
//go:debug randseednop=0

package schedules

import (
	"context"
	"errors"
	"fmt"
	"maps"
	legacyrand "math/rand"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/needs"
)

const (
	// An operator's schedule is a few actions and a repair. Each cluster runs several schedules in a row.
	actionsPerSchedule  = 5
	schedulesPerHistory = 5
	// defaultSchedules is the size of the sample that runs without MUSTER_SCHEDULES. A run of at least this length must reach every action and branch.
	defaultSchedules = 100
	// longRun is the number of schedules in which every known fault must occur.
	longRun = 500
	// realTimeLimit is far more than one cluster takes, even with the race detector or at the lowest priority.
	realTimeLimit = 40 * time.Minute
)

// The violations, by the number of their rule. See doc.go.
var (
	errNotDone        = errors.New("rule 1: a command succeeded, but its result is missing")
	errRefused        = errors.New("rule 1: a valid command failed in a healthy cluster")
	errDisrupted      = errors.New("rule 1: a planned change failed requests")
	errStandbyUseless = errors.New("rule 1: a standby cannot take over, and no finding reports it")
	errUnreported     = errors.New("rule 2: a problem has no finding")
	errFalseFinding   = errors.New("rule 2: a finding reports a problem that does not exist")
	errFalseEnd       = errors.New("rule 2: a finding ended, but its subject does not work")
	errNotSent        = errors.New("rule 2: the notifications differ from the findings")
	errWrongData      = errors.New("rule 3: a copy has the wrong rows")
	errRowsLost       = errors.New("rule 3: acknowledged rows are in no listed copy")
	errSecondWriter   = errors.New("rule 3: a volume has a second writer")
	errEventsDiffer   = errors.New("rule 4: the events differ from the lists")
	errPortWithheld   = errors.New("rule 5: a port listens, but gets no connections")
	errWorseThanTwin  = errors.New("rule 5: the guarded service does worse than its twin")
	errNotGuarded     = errors.New("rule 5: a guard does not stop a bad version, or does not name the override")
)

// knownFaults are the violations that the product still has. Delete an entry together with its fault.
var knownFaults = []knownFault{}

type knownFault struct {
	description string
	kind        error
	detail      *regexp.Regexp
}

// A branch is a rare situation that the checks have observed.
type branch string

const (
	rolledBack          branch = "an update rolls back automatically"
	rolloutPaused       branch = "an update pauses"
	interruptedSucceeds branch = "an interrupted command succeeds"
	interruptedFails    branch = "an interrupted command fails"
	restartedInPlace    branch = "a container restarts in place"
	startedCutOff       branch = "the database starts on a host that is cut off"
	oldWriterRuns       branch = "a host that is cut off keeps writing to a superseded copy"
	oldHomeBoots        branch = "the old node of a failover boots while cut off"
	copyBecameSnapshot  branch = "a failover turns an older copy into a snapshot"
	lostDataRecovered   branch = "the data returns after the loss of its node"
	emptiedRecovered    branch = "the data returns after its deletion"
	backupExpired       branch = "a backup expires"
	outageReported      branch = "a finding names a service that was unusable for a minute"
	staleReported       branch = "a finding reports a stale standby"
	endAnnounced        branch = "a receiver is notified that a service works again"
	certificateRenewed  branch = "a worker renews its certificate"
	eventsResumed       branch = "the event stream resumes under another leader"
)

var branches = []branch{
	rolledBack, rolloutPaused, interruptedSucceeds, interruptedFails, restartedInPlace, startedCutOff, oldWriterRuns, oldHomeBoots,
	copyBecameSnapshot, lostDataRecovered, emptiedRecovered, backupExpired, outageReported, staleReported, endAnnounced,
	certificateRenewed, eventsResumed,
}

// TestBulkOperatorSchedules runs MUSTER_SCHEDULES schedules, from the seed MUSTER_TEST_SEED. Without these settings, it
// runs a fixed share.
func TestBulkOperatorSchedules(t *testing.T) {
	needs.Bulk(t)
	seed, want := uint64(1), setting(t, "MUSTER_SCHEDULES", defaultSchedules)
	if os.Getenv("MUSTER_SCHEDULES") != "" {
		seed = rand.Uint64N(1e9)
	}
	seed = setting(t, "MUSTER_TEST_SEED", seed)
	t.Logf("MUSTER_TEST_SEED=%d MUSTER_SCHEDULES=%d", seed, want)

	// Runs of one seed can differ, so continue for a while if something has not been reached yet.
	reached, done := make(map[string]int), uint64(0)
	for ; done < want || done < want+2*defaultSchedules && len(unreached(reached, want)) > 0; done += schedulesPerHistory {
		r := play(t, seed, nil)
		if r.violation != nil {
			t.Fatalf("%s\n%s", shrink(r, replay(t, seed)), replayHint(t, seed, schedulesPerHistory, 5))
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
	for _, name := range unreached(reached, want) {
		t.Errorf("never reached: %s", name)
	}
}

// unreached returns the actions, branches and known faults that a run of the given length lacks.
func unreached(reached map[string]int, schedules uint64) (names []string) {
	if schedules < defaultSchedules {
		return nil
	}
	for _, a := range actions {
		names = append(names, a.name)
	}
	for _, b := range branches {
		names = append(names, string(b))
	}
	for _, f := range knownFaults {
		if schedules >= longRun {
			names = append(names, "known fault: "+f.description)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return reached[name] > 0 })
}

// A turn is one action in a history. The action takes its arguments from the seed and the current situation, so a turn
// keeps its meaning when earlier ones are removed.
type turn struct {
	action *action
	seed   uint64
}

// outcome is the result of one cluster's history.
type outcome struct {
	turns      []turn
	transcript []string
	reached    map[string]int
	violation  error
}

func (r outcome) String() string {
	return fmt.Sprintf("%v\nafter these %d steps:\n%s", r.violation, len(r.turns), strings.Join(r.transcript, "\n"))
}

// play runs the turns on a new cluster until a rule is violated. If turns is nil, it generates them from the seed.
func play(t *testing.T, seed uint64, turns []turn) outcome {
	t.Helper()
	return withOperator(t, seed, func(o *operator) {
		for _, next := range turns {
			o.take(next)
		}
		r := rand.New(rand.NewPCG(seed, 3))
		for i := 0; turns == nil && i < schedulesPerHistory; i++ {
			for range actionsPerSchedule {
				o.take(turn{o.choose(r), r.Uint64()})
			}
			o.take(turn{repairAction, r.Uint64()})
		}
	})
}

// withOperator calls f with a new cluster. The seed determines its layout, IDs, keys and raft's timers. A single
// thread makes the order of goroutines more repeatable, but Go cannot seed select, map order or math/rand/v2.
func withOperator(t *testing.T, seed uint64, f func(*operator)) (result outcome) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
		cryptotest.SetGlobalRandom(t, seed)
		legacyrand.Seed(int64(seed)) //nolint:staticcheck // raft uses the global source
		r := rand.New(rand.NewPCG(seed, 0))
		cfg, dir := operatorConfig(r), t.TempDir()
		defer func() {
			if t.Failed() {
				t.Logf("the steps were:\n%s", strings.Join(result.transcript, "\n"))
			}
		}()
		j := &journal{outcome: outcome{reached: make(map[string]int)}}
		// A controller that never stops proposing also stops the fake clock.
		defer time.AfterFunc(realTimeLimit, func() {
			j.mu.Lock()
			defer j.mu.Unlock()
			debug.SetTraceback("all")
			panic(fmt.Sprintf("seed %d is stuck after these steps:\n%s", seed, strings.Join(j.transcript, "\n")))
		}).Stop()
		cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
			c.WorkDir = dir
			o := newOperator(ctx, c, r, j)
			defer func() { result = o.finish() }()
			o.setUp()
			f(o)
		})
	})
	return result
}

// TestOperatorRulesCanFail breaks each rule behind the operator's back.
func TestOperatorRulesCanFail(t *testing.T) {
	for want, sabotage := range map[error]func(*operator){
		errNotDone: func(o *operator) { o.muster("service update -q --image %s web", o.build(works)) },
		errFalseFinding: func(o *operator) {
			o.muster("service create -q --timeout 20s --name big --reserve-memory 1000GiB nginx")
		},
		errWrongData: func(o *operator) { o.muster("volume backups restore -q --force data") },
		errSecondWriter: func(o *operator) {
			o.muster("service update -q --force --update-order start-first db")
		},
		errEventsDiffer: func(o *operator) {
			o.events.stop()
			o.muster("service update -q --force db")
		},
		errPortWithheld: func(o *operator) {
			o.createTwins()
			o.managers[0].Kernel.Hang(true)
			o.muster("service restart -q %s", guarded)
		},
	} {
		r := withOperator(t, 1, func(o *operator) {
			o.muster("volume update --sharing all data")
			o.check()
			sabotage(o)
			o.check()
		})
		if !errors.Is(r.violation, want) {
			t.Errorf("got %v, want %v", r, want)
		}
	}
}
