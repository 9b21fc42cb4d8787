package schedules

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/cluster"
)

var (
	ownerActions = []actionOf[*owner]{
		forApp("deploy a new stack", 4, absent, (*owner).create),
		forApp("remove a stack with its volume", 2, deployed, (*owner).remove),
		forApp("remove a stack and keep its volume", 1, deployed, (*owner).stop),
		forApp("deploy a stack on its volume", 3, stopped, (*owner).resume),
		forApp("release with a migration", 3, deployed, (*owner).release),
		forApp("rotate a password", 4, deployed, (*owner).rotatePassword),
		forApp("back up a volume", 5, deployed, (*owner).takeBackup),
		forApp("test a backup", 2, deployed, (*owner).testBackup),
		forApp("delete the rows", 2, deployed, (*owner).deleteRows),
		forApp("restore a stack", 3, deployed, (*owner).restoreNewest),
		forApp("restore a named backup", 2, deployed, (*owner).restoreNamed),
		forApp("move a volume", 1, deployed, (*owner).move),
		forApp("add a standby", 2, deployed, (*owner).addStandby),
		{"bring back a removed stack", 8, func(o *owner) bool { return len(o.restorable()) > 0 }, (*owner).bringBack},
		{"deploy a removed stack again, and restore its data", 4, func(o *owner) bool { return len(o.restorable()) > 0 }, (*owner).restoreRemoved},
		{"copy a stack", 2, canCopy, func(o *owner) { o.copyStack(false) }},
		{"rename a stack", 2, canCopy, func(o *owner) { o.copyStack(true) }},
		{"import the rows again", 2, func(o *owner) bool { return len(o.damaged()) > 0 }, (*owner).reimport},
		{"lose a node", 4, func(o *owner) bool { return len(o.dataNodes()) > 0 }, (*owner).loseNode},
		forApp("lose all nodes during a command", 3, deployed, (*owner).loseAllDuringCommand),
		{"empty the destination", 3, anyTime, (*owner).emptyDestination},
		{"repeat the setup", 1, anyTime, (*owner).repeatSetup},
		{"repair the destination", 10, func(o *owner) bool { return o.emptied }, (*owner).repeatSetup},
		{"back up the cluster", 1, func(o *owner) bool { return !o.emptied }, (*owner).backUpCluster},
		{"replace the backup key", 1, func(o *owner) bool { return !o.emptied }, (*owner).rotateKey},
		{"restart the leader", 1, anyTime, (*owner).restartLeader},
		{"wait", 1, anyTime, (*owner).wait},
	}
	totalLossAction = &actionOf[*owner]{"lose all nodes", 0, anyTime, (*owner).loseAll}

	undoAdvice = regexp.MustCompile(`bring it back.*\n  muster (.*)`)
)

func anyTime(*owner) bool { return true }

// forApp returns an action on one of the stacks in a state.
func forApp(name string, weight int, state appState, do func(*owner, *app)) actionOf[*owner] {
	return actionOf[*owner]{
		name, weight,
		func(o *owner) bool { return len(o.inState(state)) > 0 },
		func(o *owner) { do(o, pick(o.rand, o.inState(state))) },
	}
}

func (o *owner) stop(a *app) {
	o.must("stack rm %s", a.name)
	a.state = stopped
}

// resume deploys the current files on a volume that may have older data.
func (o *owner) resume(a *app) {
	o.storeSecret(a)
	o.deploy(a)
	o.resetLogin(a)
}

func (o *owner) release(a *app) {
	a.release = o.next()
	o.deploy(a)
}

// rotatePassword alternates between two users, as the guide does, so the application is never locked out.
func (o *owner) rotatePassword(a *app) {
	a.password = fmt.Sprint("password", o.next())
	o.dbs.edit(a.volume(), func(c *content) { c.Logins = slices.Concat(c.Logins, []string{a.password}) })
	if a.external {
		o.storeSecret(a)
		o.must("service wait -q %s_web", a.name)
	} else {
		o.deploy(a)
	}
	o.dbs.edit(a.volume(), func(c *content) { c.Logins = []string{a.password} })
}

func (o *owner) takeBackup(a *app) {
	if started := time.Now(); o.backUp(a) && !o.emptied {
		o.expectPromise(a, started)
	}
}

// testBackup tests a new backup with a query. The test must fail if and only if the rows are gone.
func (o *owner) testBackup(a *app) {
	if !o.backUp(a) {
		return
	}
	o.must("volume update --backup-test %s %s", testQuery, a.volume())
	out, damage := o.muster("volume backups test -q %s", a.volume()), o.dbs.current(a.volume()).Damage
	switch {
	case damage == 0:
		o.expectSuccess(out)
	case strings.Contains(out.Err, "failed its test"):
		a.failedDamage = damage
		o.reach(testFailed)
	default:
		o.report(violation(errNotDone, "a backup without the rows has not failed its test: %s", out.Err))
	}
}

func (o *owner) deleteRows(a *app) {
	o.dbs.damage(a.volume(), o.rand.IntN(3) == 0)
	a.wasDamaged = true
	if o.rand.IntN(3) > 0 {
		o.testBackup(a)
	}
}

func (o *owner) damaged() []*app {
	return slices.DeleteFunc(o.inState(deployed), func(a *app) bool { return o.dbs.current(a.volume()).Damage == 0 })
}

func (o *owner) reimport() {
	a := pick(o.rand, o.damaged())
	o.dbs.reimport(a.volume())
	o.testBackup(a)
}

// restoreNewest restores a stack although nothing is lost.
func (o *owner) restoreNewest(a *app) {
	c, before := o.claim(a, o.readStatus().of(a).clusterLoss), o.dbs.current(a.volume())
	out := o.muster("backup restore --yes --removed=false %s", a.name)
	if c.isGiven() {
		o.expectSuccess(out)
		o.verify(c)
	}
	if out.Status == 0 {
		o.checkChoice(c.app, o.awaitStart(c, errNotDone))
		o.keepOrUndo(c, before, out)
	}
}

func (o *owner) restoreNamed(a *app) {
	backups := o.listBackups(a)
	if len(backups) == 0 {
		return
	}
	c, before := o.claim(a, promise{}), o.dbs.current(a.volume())
	o.keepOrUndo(c, before, o.must("backup restore --yes %s %s", a.volume(), pick(o.rand, backups)))
}

// keepOrUndo follows a restore that has replaced a running database. The owner always undoes a restore of no database.
func (o *owner) keepOrUndo(c claim, before commit, restore cluster.Output) {
	a, found := c.app, o.awaitStart(c, errNotDone)
	a.failedDamage = 0
	printed := undoAdvice.FindStringSubmatch(restore.Err)
	if printed == nil {
		o.report(violation(errUndoLostRows, "the restore has printed no undo: %s", restore.Err))
		return
	}
	if found.Row != 0 {
		o.checkLogin(a, restore.Err)
	}
	if found.Row != 0 && o.rand.IntN(2) == 0 {
		o.resetLogin(a)
		return
	}
	later := o.dbs.commits(a.volume())[len(c.history):]
	if i := slices.IndexFunc(later, func(c commit) bool { return c.start }); i > 0 {
		before = later[i-1] // the old server has committed during the download
	}
	time.Sleep(upTo(o.rand, time.Minute))
	o.undo(a, before, printed[1])
}

// undo runs a command that must bring back every row of the replaced database.
func (o *owner) undo(a *app, replaced commit, command string) {
	c := o.claim(a, promise{})
	o.must("%s", command)
	if found := o.awaitStart(c, errUndoLostRows); !o.dbs.contains(found.Row, replaced.Row) {
		o.report(violation(errUndoLostRows, "%s ends with row %d, and lacks row %d", a.volume(), found.Row, replaced.Row))
	}
	o.checkLogin(a, "")
	o.reach(restoreUndone)
}

func (o *owner) move(a *app) {
	from := o.dbs.current(a.volume()).node
	to := pickWhere(o.rand, o.members[1:], func(n *cluster.Node) bool { return n != from })
	o.must("volume move --to %s %s", to.Name, a.volume())
	o.awaitRunning(a)
}

func (o *owner) addStandby(a *app) { o.must("volume update --standby auto %s", a.volume()) }

// emptyDestination deletes everything, one volume's repository, the cluster's own backups, or the newest of those.
func (o *owner) emptyDestination() {
	o.emptied = true
	all, _ := filepath.Glob(filepath.Join(o.bucket, "*"))
	states, _ := filepath.Glob(filepath.Join(o.bucket, "muster-*.age"))
	var files []string
	var apps []*app
	switch o.rand.IntN(5) {
	case 0:
		apps = []*app{pick(o.rand, o.apps)}
	case 1:
		files = states
	case 2:
		files = states[max(0, len(states)-1):]
	default:
		files, apps = all, o.apps
	}
	for _, file := range files {
		o.notef("# %s is deleted", filepath.Base(file))
		o.report(os.RemoveAll(file))
	}
	for _, a := range apps {
		o.notef("# the repository of %s is deleted", a.volume())
		o.cluster.Repositories.Remove("/" + a.volume())
		a.failedDamage, a.lastPromise = 0, promise{} // the verdict is gone too
	}
}

func (o *owner) repeatSetup() {
	started := time.Now()
	out := o.muster("backup setup")
	if o.emptied && strings.Contains(out.Err, "add --force") {
		out = o.muster("backup setup --force")
	}
	o.expectSuccess(out)
	o.emptied = false
	for _, a := range o.inState(deployed) {
		o.expectPromise(a, started)
	}
}

func (o *owner) backUpCluster() { o.must("swarm backup schedule run") }

func (o *owner) rotateKey() {
	key := fmt.Sprintf("new%d.key", o.next())
	o.must("swarm backup keygen %s", key)
	o.must("swarm backup schedule rotate-key --recipients-file %s.pub", key)
	o.keyOption = "-i " + key
}

func (o *owner) restartLeader() {
	leader := o.cluster.Leader()
	o.notef("# the daemon of %s crashes", leader.Name)
	o.cluster.Crash(leader)
	o.cluster.Restart(leader)
	time.Sleep(detectionTime)
}

func (o *owner) wait() {
	length := pick(o.rand, []time.Duration{time.Minute, 2 * time.Minute, 3 * time.Minute, 10 * time.Minute, time.Hour})
	o.notef("# %s pass", length)
	time.Sleep(length)
}
