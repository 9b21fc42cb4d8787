package schedules

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// copyHost runs a second cluster, which reaches only the backup destination.
const copyHost = "i3"

var forkActions = []action{
	{"a restored copy uses the same destination", 3, func(o *operator) bool { return o.allOnline() && o.databaseCanRun() && !isEmptied(o) }, (*operator).fork},
}

// fork restores the cluster beside itself, and lets the copy delete whatever it can. The cluster must keep its backups,
// report the copy, and restore only its own data.
func (o *operator) fork() {
	o.must("swarm backup schedule run")
	bucket, other := filepath.Join(o.cluster.WorkDir, "bucket"), &host{Node: o.cluster.Nodes[copyHost]}
	file := strings.TrimSpace(o.muster("swarm backup schedule show --format {{.LastSuccess.File}}").Out)
	o.report(o.listBackups())
	time.Sleep(tickPeriod)

	o.cluster.Restart(other.Node)
	o.cluster.Isolate(other.Node)
	o.recoverOn(other, "swarm restore -i key --remove-unreachable "+filepath.Join(bucket, file))
	for _, line := range []string{
		"swarm backup schedule set --volumes --keep 1 -R key.pub " + bucket, "swarm backup schedule apply-retention",
		"swarm backup schedule run", "volume backups rm --former data",
	} {
		o.musterOn(other, line) // the database may not fit on the copy
	}
	o.cluster.PowerOff(other.Node)
	other.Wipe()

	o.report(o.listBackups())
	if !strings.Contains(o.muster("swarm backup ls").Out, file) {
		o.report(violation(errRowsLost, "the copy has deleted %s", file))
	}
	if homeIsOnline(o) && !o.failed() {
		newest := o.data.backups[len(o.data.backups)-1]
		want := o.versionsOf(newest)
		o.replace(&offer{node: o.db.node(), accepts: func(v version) bool { return slices.Contains(want, v) }}, func() cluster.Output {
			out := o.muster("volume backups restore -q --force data")
			if strings.Contains(out.Err, "is doubtful") && o.justifiesDoubt() {
				return o.muster("volume backups restore -q --force data %.8s", newest.GetId())
			}
			return out
		})
	}
	time.Sleep(tickPeriod)
	o.must("swarm backup schedule run")
	o.await(func() error {
		list, err := o.listFindings()
		if err == nil && !slices.ContainsFunc(list, func(f *clusterpb.Finding) bool { return f.GetCode() == "backup-destination-shared" }) {
			return violation(errUnreported, "a copy has used the destination, and the findings are %s", list)
		}
		return err
	})
	if out := o.muster("swarm backup inspect -i key %s", bucket); !strings.Contains(out.Err, "is forked") {
		o.report(violation(errWrongData, "a backup was selected from a forked history: %s", out.Err))
	}
	o.report(o.listBackups())
	o.must("swarm backup schedule run --acknowledge")
}

// TestOperatorForks runs the action twice, because the second copy inherits a forked history.
func TestOperatorForks(t *testing.T) {
	fork := &forkActions[0]
	if r := play(t, 1, []turn{{fork, 1}, {fork, 2}, {repairAction, 3}}); r.violation != nil || r.reached[fork.name] != 2 {
		t.Error(r)
	}
}
