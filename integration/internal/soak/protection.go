package soak

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// Protection applies each action to each workload that supports it. The soak picks the workload at random.
func Protection(t *testing.T) {
	t.Helper()
	s := start(t, rand.New(rand.NewPCG(1, 0)))
	s.serve()
	for _, w := range slices.Backward(workloads) {
		s.db.require(func(current *workload) bool { return current == w })
		for _, a := range protectionActions() {
			if isScheduled(w) || !strings.Contains(a.name, "standby") {
				s.try(a)
			}
		}
	}
}

// protectionActions use snapshots, backups and standbys of the database's volume. Each removes its snapshot, backup
// schedule or standby.
func protectionActions() []action {
	return onDatabaseNode([]action{
		{name: "restore a snapshot after a power cut", do: restoreSnapshot},
		{name: "restore a backup after a power cut", do: restoreBackup},
		{name: "move the volume to its standby", do: func(s *soak, n *nodes.Node) {
			s.db.addStandby(s.other(n))
			moveDatabase(s, n)
			s.manager(n).MustMuster("volume", "update", "--standby", "off", s.db.volume())
		}},
		{name: "fail over to the standby after a power cut", do: func(s *soak, n *nodes.Node) {
			s.db.addStandby(s.other(n))
			n.Kill()
			s.db.failOver(s.other(n), n.Start)
		}},
		{name: "fail over to the standby during a partition", do: func(s *soak, n *nodes.Node) {
			s.db.addStandby(s.other(n))
			n.Isolate()
			s.db.failOver(s.other(n), n.Heal)
		}},
		{name: "cut the standby's power and fail over", do: func(s *soak, n *nodes.Node) {
			to := s.other(n)
			s.db.addStandby(to)
			to.Kill()
			to.Start()
			s.awaitRecovery()
			s.db.failOver(to, func() {})
		}},
	})
}

func restoreSnapshot(s *soak, n *nodes.Node) {
	by, volume := s.manager(n), s.db.volume()
	s.db.restoreAfterPowerCut(
		func() { by.MustMuster("volume", "snapshot", "create", "--name", "soak", volume) },
		func() { by.MustMuster("volume", "snapshot", "restore", "--force", volume, "soak") },
	)
	by.MustMuster("volume", "snapshot", "rm", volume, "soak")
}

// restoreBackup uses a new destination, which all nodes share.
func restoreBackup(s *soak, n *nodes.Node) {
	by, volume, dir := s.manager(n), s.db.volume(), s.t.TempDir()
	key := filepath.Join(dir, "key")
	by.MustMuster("swarm", "backup", "keygen", key)
	by.MustMuster("swarm", "backup", "schedule", "set", "-R", key+".pub", "--schedule", "@every 3650d", filepath.Join(dir, "backups"))
	s.db.restoreAfterPowerCut(
		func() { by.MustMuster("volume", "backups", "create", "--name", "soak", volume) },
		func() { by.MustMuster("volume", "backups", "restore", "--force", volume, "soak") },
	)
	by.MustMuster("swarm", "backup", "schedule", "rm")
}

// restoreAfterPowerCut calls capture, cuts the power of the database's node, and calls restore. The database must then
// have every row from before the capture, and lack a table from after it.
func (d *database) restoreAfterPowerCut(capture, restore func()) {
	d.s.t.Helper()
	s, n := d.s, d.node
	d.awaitCommit(d.commits.count())
	requested := time.Now()
	capture()
	_, err := d.query(n, "create table after_capture ()")
	s.must(err)
	n.Kill()
	n.Start()
	s.awaitRecovery()
	d.verify()

	d.commits.giveUp(requested)
	if d.workload.isStandalone() {
		d.mustRun(d.workload.stop)
	}
	restore()
	if d.workload.isStandalone() {
		d.mustRun(d.workload.resume)
	}
	d.verify()
	if tables, err := d.query(n, "select 1 from pg_tables where tablename = 'after_capture'"); err != nil || len(tables) > 0 {
		s.t.Fatalf("the restore did not remove a table that is newer than the capture: %v", err)
	}
}

// addStandby waits for a full and an incremental round, and returns at a random point of the next interval.
func (d *database) addStandby(on *nodes.Node) {
	d.s.t.Helper()
	const interval = 5 * time.Second
	d.require(isScheduled)
	d.s.manager(d.node).MustMuster("volume", "update", "--standby", on.Name, "--standby-interval", interval.String(), d.volume())
	for range 2 {
		d.awaitCommit(d.commits.count())
		d.awaitRound(time.Now())
	}
	d.s.pause(0, interval)
}

// awaitRound waits until the standby has a capture that is later than since, and returns the time of that capture.
func (d *database) awaitRound(since time.Time) (captured time.Time) {
	d.s.t.Helper()
	d.s.Eventually("a round of the standby", recoveryTimeout, func() error {
		r := d.s.manager(d.node).Muster("volume", "inspect", "--format", "{{json .Protection}}", d.volume())
		var protection struct{ StandbyCapturedAt time.Time }
		err := json.Unmarshal([]byte(r.Stdout), &protection)
		if captured = protection.StandbyCapturedAt; err != nil || !captured.After(since) {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
	return captured
}

// failOver switches to the standby, and calls repair to end the fault of the old node. Only rows that are newer than the
// reported capture may be lost. The old server must stop, and its copy must remain until it is removed.
func (d *database) failOver(to *nodes.Node, repair func()) {
	d.s.t.Helper()
	d.commits.giveUp(d.awaitRound(time.Time{}))
	d.s.manager(d.node).MustMuster("volume", "failover", "--yes", d.volume())
	d.s.Eventually("the database to run on "+to.Name, recoveryTimeout, func() error {
		_, err := d.query(to, "select from commits limit 0")
		return err
	})
	repair()
	d.finishFailover(to)
}

// finishFailover waits for the old server to stop, and removes its copy and the standby setting.
func (d *database) finishFailover(to *nodes.Node) {
	d.s.t.Helper()
	old, by := d.node, d.s.manager(d.node)
	d.s.Eventually("the old server to stop", recoveryTimeout, func() error {
		if servers := d.s.PIDs(serverCommand); len(servers[old.Name]) > 0 {
			return fmt.Errorf("servers: %v", servers)
		}
		return d.s.checkNodesReady()
	})
	if !slices.Contains(d.copies(), old) {
		d.s.t.Fatalf("the failover deleted the copy on %s", old.Name)
	}
	d.node = to
	d.s.Eventually("the superseded copy to be removed", recoveryTimeout, func() error {
		if r := by.Muster("volume", "rm", "--node", old.Name, d.volume()); slices.Contains(d.copies(), old) {
			return fmt.Errorf("the copy remains: %s", r.Stderr)
		}
		return nil
	})
	by.MustMuster("volume", "update", "--standby", "off", d.volume())
}
