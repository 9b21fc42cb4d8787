package schedules

import (
	"slices"
	"strings"
)

// remove deletes a stack with its volume, and remembers the promise for a later restore.
func (o *owner) remove(a *app) {
	a.lastPromise = o.readStatus().of(a).clusterLoss
	o.discard(a)
}

func (o *owner) restorable() []*app {
	return slices.DeleteFunc(o.inState(absent), func(a *app) bool { return !a.lastPromise.isGiven() })
}

// bringBack restores a removed stack with one command.
func (o *owner) bringBack() {
	a := pick(o.rand, o.restorable())
	c := o.claim(a, a.lastPromise)
	a.lastPromise = promise{}
	out := o.muster("backup restore --yes %s", a.name)
	if o.hasFailedMeanwhile(a, out) {
		return
	}
	o.expectSuccess(out)
	o.checkRecovered(c, out.Out+out.Err)
	a.failedDamage = 0
	o.resume(a)
}

// restoreRemoved deploys a removed stack with a new password, and then restores the data from before the removal.
func (o *owner) restoreRemoved() {
	a := pick(o.rand, o.restorable())
	promised, lastRow := a.lastPromise, o.dbs.lastRow()
	o.create(a)
	c := o.claim(a, promised)
	out := o.muster("backup restore --yes --removed %s", a.name)
	if o.hasFailedMeanwhile(a, out) {
		return
	}
	o.expectSuccess(out)
	if found := o.awaitStart(c, errPromiseBroken); found.Row > lastRow {
		o.report(violation(errPromiseBroken, "%s has row %d, which is from after the removal", a.volume(), found.Row))
	}
	o.checkRecovered(c, out.Err)
	o.resume(a)
}

func canCopy(o *owner) bool {
	return !o.emptied && len(o.inState(absent)) > 0 && len(o.inState(deployed)) > 0
}

// copyStack deploys a second stack on a copy of the first one's data. For a rename, it then removes the original.
func (o *owner) copyStack(renames bool) {
	from, to := pick(o.rand, o.inState(deployed)), pick(o.rand, o.inState(absent))
	acknowledged := o.dbs.current(from.volume())
	o.backUp(from)
	c := o.claim(to, promise{})
	out := o.muster("backup restore --yes --removed=false --to %s %s", to.name, from.name)
	if from.wasDamaged && strings.Contains(out.Err, "doubtful") {
		o.reach(choiceRequested)
		return
	}
	o.expectSuccess(out)
	if renames {
		o.remove(from)
	}
	*to = app{name: to.name, release: from.release, password: from.password, external: from.external, wasDamaged: to.wasDamaged || from.wasDamaged}
	o.storeSecret(to)
	o.deploy(to)
	found := o.awaitStart(c, errPromiseBroken)
	if !o.dbs.contains(found.Row, acknowledged.Row) {
		o.report(violation(errPromiseBroken, "the copy %s ends with row %d, and lacks row %d", to.volume(), found.Row, acknowledged.Row))
	}
	o.checkChoice(from, found)
	o.checkLogin(to, "")
}
