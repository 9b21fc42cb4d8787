package soak

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// databaseActions are the faults and commands that can give a database a second writer
// or an empty volume. Each applies to the node that has the data.
func databaseActions() []action {
	actions := []action{
		{name: "kill the daemon", do: func(s *soak, n *nodes.Node) {
			n.KillDaemon()
			s.pause(6*time.Second, 12*time.Second)
			n.Start()
		}},
		{name: "partition", do: func(s *soak, n *nodes.Node) {
			n.Isolate()
			s.pause(6*time.Second, 12*time.Second)
			n.Heal()
		}},
		{name: "drain", do: func(s *soak, n *nodes.Node) {
			s.manager(n).MustMuster("node", "update", "--availability", "drain", n.Name)
			s.pause(0, 6*time.Second)
			s.manager(n).MustMuster("node", "update", "--availability", "active", n.Name)
		}},
		{name: "cut the power", do: func(s *soak, n *nodes.Node) {
			s.db.awaitCommit(s.db.commits.count())
			n.Kill()
			s.pause(0, 6*time.Second)
			n.Start()
		}},
		{name: "update", do: func(s *soak, _ *nodes.Node) { s.db.update() }},
		{name: "remove and create again", do: func(s *soak, _ *nodes.Node) { s.db.handOver(s.db.workload) }},
		{name: "rename the service", do: func(s *soak, _ *nodes.Node) {
			s.db.require(func(w *workload) bool { return w == asStack })
			s.db.name = fmt.Sprint("db", s.db.version)
			s.db.update()
		}},
		{name: "stop and resume", do: func(s *soak, _ *nodes.Node) {
			s.db.mustRun(s.db.workload.stop + "\n" + s.db.workload.resume)
		}},
		{name: "move the volume", do: moveDatabase},
		{name: "remove the node and rejoin", do: removeDatabaseNode},
		{name: "leave and rejoin", do: leaveWithDatabase},
		{name: "destroy the disk", do: wipe},
	}
	for _, w := range workloads {
		actions = append(actions, action{name: "hand over to " + w.name, do: func(s *soak, _ *nodes.Node) { s.db.handOver(w) }})
	}
	return onDatabaseNode(actions)
}

func onDatabaseNode(actions []action) []action {
	for i, a := range actions {
		actions[i].name = "database: " + a.name + " on"
		actions[i].on = func(s *soak) *nodes.Node { return s.db.node }
	}
	return actions
}

// require hands the database to a random workload that fits, unless the current one fits.
func (d *database) require(fits func(*workload) bool) {
	d.s.t.Helper()
	if fits(d.workload) {
		return
	}
	fitting := slices.DeleteFunc(slices.Clone(workloads), func(w *workload) bool { return !fits(w) })
	d.handOver(fitting[d.s.rand.IntN(len(fitting))])
	d.verify()
}

// isScheduled reports whether the cluster runs the workload. Only such a workload can follow its volume or wait for it.
func isScheduled(w *workload) bool { return !w.isStandalone() }

// nodeWithoutDatabase returns a node that a drain can empty. A drain cannot empty the database's node,
// because no other node has the data.
func (s *soak) nodeWithoutDatabase() *nodes.Node {
	others := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *nodes.Node) bool { return n == s.db.node })
	return others[s.rand.IntN(len(others))]
}

func moveDatabase(s *soak, n *nodes.Node) {
	s.db.require(isScheduled)
	to := s.other(n)
	s.manager(n).MustMuster("volume", "move", s.db.volume(), "--to", to.Name)
	s.Eventually("the old copy to be removed", recoveryTimeout, func() error {
		if copies := s.db.copies(); len(copies) != 1 {
			return fmt.Errorf("%d nodes have a copy, want 1", len(copies))
		}
		return nil
	})
	s.db.node = to
}

// removeDatabaseNode removes the node while its daemon is down and its server is still running.
func removeDatabaseNode(s *soak, n *nodes.Node) {
	s.db.require(isScheduled)
	by := s.manager(n)
	n.KillDaemon()
	s.db.mustNameVolume(by, "node", "rm", "--force", n.Name)
	s.db.mustWait(by)
	n.Start()
	n.MustMuster("swarm", "leave", "--force")
	s.join(n)
}

func leaveWithDatabase(s *soak, n *nodes.Node) {
	s.db.require(isScheduled)
	by := s.manager(n)
	s.db.mustNameVolume(n, "swarm", "leave", "--force")
	s.db.mustWait(by)
	s.join(n)
}

// mustNameVolume runs a command that takes the data out of the cluster. The command must succeed, and its output must
// name the volume.
func (d *database) mustNameVolume(on *nodes.Node, args ...string) {
	d.s.t.Helper()
	if r := on.Muster(args...); r.Exit != 0 || !strings.Contains(r.Stderr, d.volume()) {
		d.s.t.Fatalf("muster %s: exit %d, want 0 and a warning about %s:\n%s%s", strings.Join(args, " "), r.Exit, d.volume(), r.Stdout, r.Stderr)
	}
}

// mustWait checks that the service waits for its data and that "service why" names the
// volume and its node.
func (d *database) mustWait(by *nodes.Node) {
	d.s.t.Helper()
	d.s.Eventually("the database to wait for its volume", recoveryTimeout, func() error {
		d.checkDisks()
		r := by.Muster("service", "why", d.service())
		if !strings.Contains(r.Stdout, d.volume()) || !strings.Contains(r.Stdout, d.node.Name) || len(d.s.Running(by, d.service())) > 0 {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
	d.s.pause(time.Second, 3*time.Second)
	d.checkDisks()
}

// startEmpty replaces a database whose disk was destroyed. The new machine has the hostname and address of the old one,
// but the service still needs an explicit command to start on an empty volume.
func (d *database) startEmpty(by *nodes.Node) {
	d.s.t.Helper()
	d.mustWait(by)
	if copies := d.copies(); len(copies) > 0 {
		d.s.t.Fatalf("Postgres started on an empty volume on %s without a command", copies[0].Name)
	}
	d.commits.discard()
	by.MustMuster("volume", "choose", "--empty", d.volume())
	d.initialize()
}
