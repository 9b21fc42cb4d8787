package suspicion

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
)

const (
	// changeDelay is the time from the start of a fault to a change. By then, there is a leader again.
	changeDelay = 6 * time.Second
	// minAftermath is the minimum time for which clients continue after the repair.
	minAftermath = 6 * time.Second
	// finalCheck is the time for which clients continue after the cluster has settled.
	finalCheck = repairLimit + time.Second
)

// Row is one fault of a given length.
type Row struct {
	Fault  Fault
	Length time.Duration
	// Change is optional.
	Change Change
}

// String returns the name of the row's subtest, such as "frozen/20s" or "frozen/60s/update".
func (r Row) String() string {
	name := fmt.Sprintf("%s/%.0fs", r.Fault.name, r.Length.Seconds())
	if r.Change.name != "" {
		name += "/" + r.Change.name
	}
	return name
}

// prepare restores the state in which every row starts, and returns the clients once all of them get responses.
func (c *Cluster) prepare(t *testing.T) []client {
	t.Helper()
	c.awaitSettled(t)
	c.restoreRole(t)
	c.restoreServices(t)
	clients := slices.Concat(c.visitors(c.services), c.taskClients(t))
	awaitServing(t, clients)
	return clients
}

// Run applies the row's fault, repairs it, waits until the cluster has settled, and checks all requests.
func (c *Cluster) Run(t *testing.T, row Row) {
	t.Helper()
	clients := c.prepare(t)
	for _, added := range c.visitors(row.Change.created) {
		if added.entry != viaHealth {
			clients = append(clients, added)
		}
	}
	rec := record{
		victim: c.victim.Name, singleTask: c.Running(c.manager, single)[0].ID, effect: row.Fault.effect, mixed: c.layout.Mix != "",
		changing: row.Change.services, before: slices.Clone(c.services),
	}
	onPeers := c.tasksOnPeers()
	stop := startClients(clients)
	defer func() { // also reports the requests of a row that does not settle
		rec.samples, rec.after = stop(), c.services
		if !rec.repaired.IsZero() {
			rec.report(t)
		}
	}()

	rec.started = time.Now()
	repair := sync.OnceFunc(row.Fault.apply(t, c))
	defer repair() // a failed change must not leave the fault to the next row
	if row.Change.apply != nil {
		time.Sleep(time.Until(rec.started.Add(changeDelay)))
		rec.changeStarted = time.Now()
		row.Change.apply(t, c)
		rec.changeEnded = time.Now()
	}
	time.Sleep(time.Until(rec.started.Add(row.Length)))
	repairStarted := time.Now()
	repair()
	rec.repaired = time.Now()
	rec.repairTook = rec.repaired.Sub(repairStarted)

	time.Sleep(minAftermath - finalCheck)
	c.awaitSettled(t)
	rec.settled = time.Now()
	time.Sleep(finalCheck)

	if row.Change.apply == nil && !rec.mixed && !c.outlastsIsolationWait(row) {
		remaining := c.tasksOnPeers()
		for _, task := range onPeers {
			if !slices.Contains(remaining, task) {
				t.Errorf("%s was replaced, although its node had no fault", task)
			}
		}
	}
}

// isolationWait is how long a leader that has lost all other nodes waits before it marks them down.
const isolationWait = 15 * time.Second

// outlastsIsolationWait reports whether the row cuts a sole manager off until the replacements for its workers' tasks serve.
// The manager cannot distinguish that from a power loss of all workers.
func (c *Cluster) outlastsIsolationWait(row Row) bool {
	isSoleManager := c.layout.Managers == 1 && c.layout.Victim == Leader
	keepsRunning := row.Fault.name == LinkDown.name || row.Fault.name == ControlPortClosed.name
	return isSoleManager && keepsRunning && row.Length > isolationWait+c.layout.StartDelay
}

// tasksOnPeers describes the running tasks of all nodes except the victim.
func (c *Cluster) tasksOnPeers() (all []string) {
	for _, s := range c.services {
		for _, task := range c.Running(c.manager, s.name) {
			if task.Node != c.victim.Name {
				all = append(all, fmt.Sprintf("task %s (%s) on %s", task.Name, task.ID, task.Node))
			}
		}
	}
	return all
}

// CheckRemoval removes the victim while a fault keeps it down. From 2 s later, no request may pass between the victim
// and the other nodes. The cluster can run no more rows afterwards.
func (c *Cluster) CheckRemoval(t *testing.T, fault Fault) {
	t.Helper()
	const lockoutLimit = 2 * time.Second
	stop := startClients(c.prepare(t))
	defer stop()
	started := time.Now()
	fault.apply(t, c)
	time.Sleep(refusalLimit)
	c.manager.MustMuster("node", "rm", "--force", c.victim.Name)
	removed := time.Now()
	time.Sleep(lockoutLimit + minAftermath)

	var failures timeline
	var checked int
	for _, s := range stop() {
		if s.entry == viaHealth || s.start.Before(removed.Add(lockoutLimit)) {
			continue
		}
		checked++
		throughVictim, byVictim := s.node == c.victim.Name, s.by.node == c.victim.Name
		switch {
		case s.outcome == served && throughVictim != byVictim:
			failures.add("locked out", s, "served by "+s.by.node)
		case s.outcome != served && !throughVictim && s.service != single:
			failures.add(keepServing, s, string(s.outcome))
		}
	}
	if len(failures) > 0 || checked == 0 {
		t.Fatalf("%d requests after the removal:\n%s", checked, failures.format(started, "removal", removed))
	}
	t.Logf("%d requests after the removal, none between the victim and the other nodes", checked)
}
