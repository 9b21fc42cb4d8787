package data

import (
	"testing"
	"time"

	"github.com/muster/muster/raftstore/state"
)

// awaitPasses waits until the volumes have passed a scheduled test. No test may be recorded as blocked until then.
func (o *restoreOperator) awaitPasses(names ...string) {
	o.T().Helper()
	o.Within(30*time.Minute, "the tests to pass", func() bool {
		passed := true
		for _, name := range names {
			status := state.VolumeBackupTest(o.State(), name)
			if t := status.GetBlocked(); t != nil {
				o.T().Fatalf("the test of %s cannot run: %s", name, t.GetErr())
			}
			passed = passed && status.GetPassed() != nil
		}
		return passed
	})
}

// archiveWithDueTests stores a state in which the volumes have a backup, and their first test is due.
func (o *restoreOperator) archiveWithDueTests(names ...string) {
	o.T().Helper()
	o.Repositories.Delay(15 * time.Second)
	time.Sleep(15 * time.Second)
	for _, name := range names {
		o.do("volume backups create " + name)
	}
	for _, name := range names {
		o.do("volume update --backup-test ready " + name)
	}
	o.do("swarm backup -R key.pub cluster.age")
}

func TestBackupTestWaitsForTheNodesOfARecoveredCluster(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.archiveWithDueTests("data", "wal")
		o.PowerOff(o.Nodes["m1"])
		o.restoreCluster("--detach cluster.age", 0, "")
		o.awaitPasses("data", "wal")
	})
}

// The first backups of a restored group are recorded one by one, and the first record makes a test due. With several
// managers, each record takes time on the fake clock.
func TestRestoredGroupIsTestedWithoutAFalseAlarm(t *testing.T) {
	withRestores(t, 3, func(o *restoreOperator) {
		line := "service create -q --name many --constraint node.hostname==w1"
		for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
			line += " --mount source=part-" + name + ",target=/" + name
		}
		o.do(line + " redis")
		o.fill("w1", "saved", "part-a")
		o.archiveWithDueTests("part-a")
		o.awaitPasses("part-a")
		o.do("volume backups restore -f part-a")
		o.awaitPasses("part-a")
	})
}
