package schedules

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/worker/executor/executortest"
)

var olderBackupAction = action{
	"restore an older cluster backup after a failed test", 8,
	func(o *operator) bool { return canRehearse(o) && !isEmptied(o) && !o.data.emptied }, (*operator).restoreAfterFailedTest,
}

var offeredRestore = regexp.MustCompile(`backup restore (data|wal) \w{8}\b`)

// restoreAfterFailedTest restores, on a spare host, a state that has neither verdict.
func (o *operator) restoreAfterFailedTest() {
	o.data.names++
	h, file := &host{Node: o.cluster.Nodes["i2"]}, fmt.Sprint("cluster", o.data.names, ".age")
	o.must("swarm backup -R key.pub %s", file)
	o.must("volume backups create data")
	o.must("volume backups test -q data")
	view, err := o.inspect("data")
	o.report(err)
	passed := fmt.Sprintf("%.8s", view.GetBackupTest().GetPassed().GetBackupIds()["data"])

	o.cluster.Script("postgres", executortest.Behaviour{StopDelay: stopTime, Failing: "query"})
	o.must("volume backups create data")
	o.must("volume update --backup-test query data")
	if out := o.muster("volume backups test -q data"); !strings.Contains(out.Err, "failed its test") {
		o.report(violation(errNotDone, "the test has not failed: %s", out.Err))
	}
	o.must("volume update --backup-test off data")
	if o.rand.IntN(2) == 0 {
		o.backUpRepeatedly()
	}

	o.cluster.Restart(h.Node)
	out, restored := o.recoverOn(h, "swarm restore --yes --rehearse -i key "+file)
	if !strings.HasSuffix(offeredRestore.FindString(out.Out), passed) {
		o.report(violation(errWrongData, "the recovery does not offer backup %s, which passed its test: %s", passed, out.Out))
	}
	if restored {
		o.report(o.checkRehearsedData(h))
	}
	o.succeeded(o.musterOn(h, "swarm leave --force"))
	o.cluster.StopGracefully(h.Node)
	o.must("volume backups create data")
	o.must("volume backups accept data")
	o.must("volume backups test -q data")
}

// recoverOn runs a recovery, and reports whether it has restored the database.
func (o *operator) recoverOn(h *host, line string) (out cluster.Output, restored bool) {
	wasJustified := o.justifiesDoubt() // a backup of the original can end the doubt before the command does
	out = o.musterOn(h, line)
	if !strings.Contains(out.Out, "is doubtful") {
		return out, o.succeeded(out)
	}
	if !wasJustified && !o.justifiesDoubt() {
		o.report(violation(errFalseFinding, "a healthy backup is doubtful: %s", out.Out))
	}
	return out, o.chooseBackup(h, out)
}

// chooseBackup runs the first command that a stopped recovery has offered. No writer may start before it.
func (o *operator) chooseBackup(h *host, out cluster.Output) bool {
	time.Sleep(10 * time.Second)
	for _, name := range volumes {
		if _, err := os.Stat(cluster.VolumeDir(h.Node, name)); err == nil || out.Status == 0 {
			o.report(violation(errWrongData, "volume %s is in use, or the status is 0, although no command has named a backup", name))
		}
	}
	if !strings.Contains(out.Err, "retrying after an error") { // no node of the copy can run the database
		return false
	}
	return o.succeeded(o.musterOn(h, offeredRestore.FindString(out.Out)+" --yes"))
}

func TestOperatorRestoresOlderStateAfterFailedTest(t *testing.T) {
	a := &olderBackupAction
	if r := play(t, 1, []turn{{a, 1}, {a, 2}, {repairAction, 3}}); r.violation != nil || r.reached[a.name] != 2 {
		t.Error(r)
	}
}
