package schedules

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
)

// The violations of the backup schedules, by the number of their rule. See doc.go.
var (
	errPromiseBroken = errors.New("rule 1: a recovery has not brought back what the status promised")
	errLockedOut     = errors.New("rule 2: the application cannot use its recovered data")
	errFailedChosen  = errors.New("rule 3: a restore has chosen data that failed its test")
	errUndoLostRows  = errors.New("rule 4: the undo of a restore has not brought back all rows")
	errNoPromise     = errors.New("rule 5: the status promises nothing for data that was just backed up")
)

const (
	promiseKept     branch = "a recovery keeps a promise"
	standbyPromised branch = "a standby keeps a promise"
	nothingPromised branch = "the status promises nothing for a volume"
	clusterGone     branch = "the destination has no backup of the cluster"
	testFailed      branch = "a backup fails its test"
	choiceRequested branch = "a restore requests a choice"
	restoreUndone   branch = "a restore is undone"

	definitionDeployed branch = "the printed command ends a lockout"
)

var backupBranches = []branch{
	promiseKept, standbyPromised, nothingPromised, clusterGone, testFailed, choiceRequested, definitionDeployed, restoreUndone,
}

// TestBulkBackupSchedules takes the settings of TestBulkOperatorSchedules.
func TestBulkBackupSchedules(t *testing.T) {
	needs.Bulk(t)
	sweep(t, playOwner, func(uint64) []string { return coverage(ownerActions, backupBranches) })
}

// playOwner is like play. Each schedule ends with the loss of all nodes.
func playOwner(t *testing.T, seed uint64, turns []turnOf[*owner]) outcomeOf[*owner] {
	t.Helper()
	return withOwner(t, seed, func(o *owner) {
		for _, next := range turns {
			o.take(next)
		}
		r := rand.New(rand.NewPCG(seed, 3))
		for i := 0; turns == nil && i < schedulesPerHistory; i++ {
			for range actionsPerSchedule + r.IntN(actionsPerSchedule) {
				o.take(turnOf[*owner]{choose(r, ownerActions, o), r.Uint64()})
			}
			o.take(turnOf[*owner]{totalLossAction, r.Uint64()})
		}
	})
}

func withOwner(t *testing.T, seed uint64, f func(*owner)) outcomeOf[*owner] {
	t.Helper()
	var taken []turnOf[*owner]
	r := withDriver(t, seed, ownerConfig, func(d driver) {
		o := newOwner(d)
		defer o.dbs.start(d.ctx)()
		defer func() { taken = o.taken }()
		o.setUp()
		f(o)
	})
	return outcomeOf[*owner]{taken, r.transcript, r.reached, r.violation}
}

// TestBackupRulesCanFail breaks each rule behind the owner's back.
func TestBackupRulesCanFail(t *testing.T) {
	for want, sabotage := range map[error]func(*owner, *app){
		errPromiseBroken: func(o *owner, a *app) {
			time.Sleep(time.Minute)
			o.backUp(a)
			promised := o.readStatus()
			o.must("volume backups rm --force %s %s", a.volume(), o.listBackups(a)[len(o.listBackups(a))-1])
			o.recoverCluster(promised)
		},
		errLockedOut: func(o *owner, a *app) {
			o.dbs.edit(a.volume(), func(c *content) { c.Logins = nil })
			o.backUp(a)
			o.loseAll()
		},
		errFailedChosen: func(o *owner, a *app) {
			o.dbs.damage(a.volume(), false)
			o.backUp(a)
			a.failedDamage = o.dbs.current(a.volume()).Damage
			o.loseAll()
		},
		errUndoLostRows: func(o *owner, a *app) {
			time.Sleep(time.Minute)
			o.undo(a, o.dbs.current(a.volume()), "backup restore --yes "+a.volume())
		},
		errNoPromise: func(o *owner, a *app) {
			o.cluster.Repositories.Remove(a.volume())
			o.expectPromise(a, time.Now())
		},
	} {
		r := withOwner(t, 1, func(o *owner) { sabotage(o, o.apps[0]) })
		if !errors.Is(r.violation, want) {
			t.Errorf("got %v, want %v", r, want)
		}
	}
}
