// Let rand.Seed seed raft's timers.
//go:debug randseednop=0

package schedules

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"testing"
	"time"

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
	sweep(t, play, func(schedules uint64) []string {
		names := coverage(actions, branches)
		for _, f := range knownFaults {
			if schedules >= longRun {
				names = append(names, "known fault: "+f.description)
			}
		}
		return names
	})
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
				o.take(turn{choose(r, actions, o), r.Uint64()})
			}
			o.take(turn{repairAction, r.Uint64()})
		}
	})
}

// withOperator calls f with a new cluster.
func withOperator(t *testing.T, seed uint64, f func(*operator)) outcome {
	t.Helper()
	return withDriver(t, seed, operatorConfig, func(d driver) {
		o := newOperator(d)
		defer o.finish()
		o.setUp()
		f(o)
	})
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
