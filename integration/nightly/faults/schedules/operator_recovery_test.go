package schedules

import (
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	nodepb "github.com/muster/muster/proto/node/v1"
)

var recoveryActions = []action{
	{"restore a backup of the cluster from before a failover", 12, canRestoreOlder, (*operator).restoreOlder},
}

func canRestoreOlder(o *operator) bool { return len(o.managers) == 1 && canArm(o) && o.webCanRun() }

// restoreOlder relies on the ledger, which rejects a server on the superseded copy.
func (o *operator) restoreOlder() {
	o.data.names++
	from, file := o.db.node(), fmt.Sprintf("older-%d.age", o.data.names)
	notifications := o.inbox.count()
	o.must("swarm backup -R key.pub %s", file)
	if o.rand.IntN(2) == 0 {
		o.failOverAfter(func(h *host) { o.takeAway(h, poweredOff) })
	} else {
		o.failOver()
	}
	if from.isAway() && o.rand.IntN(2) == 0 {
		o.bringBack(from)
	}
	if o.rand.IntN(2) == 0 {
		o.takeAway(o.db.node(), daemonDown)
	}
	o.replaceManager(file, notifications)
	for _, i := range o.rand.Perm(len(o.workers)) {
		if h := o.workers[i]; h.isAway() {
			time.Sleep(upTo(o.rand, 2*heartbeatPeriod))
			o.reconnect(h)
		}
	}
	o.data.verified = false
	o.await(o.checkNodes)
}

// replaceManager destroys the only manager's disk, and restores a backup on its host. notifications is the
// inbox's count at that backup.
func (o *operator) replaceManager(file string, notifications int) {
	m := o.managers[0]
	o.events.stop()
	o.takeAway(m, poweredOff)
	m.Wipe()
	o.inbox.recordRestore(notifications)
	o.reconnect(m)
	o.must("swarm restore --yes -i key %s", file)
	status, err := m.Local().GetStatus(o.ctx, &nodepb.GetStatusRequest{})
	o.report(err)
	m.ID = status.GetNodeId()
	// The events since the backup are lost, so the client starts again from the lists.
	o.events.cursor, o.events.hasGap = nil, true
	o.events.start()
}

func TestBulkRestoresOfOlderBackups(t *testing.T) {
	needs.Bulk(t)
	for seed := range uint64(8) {
		r := withOperator(t, seed, func(o *operator) {
			for i := range uint64(2) {
				o.setStandby()
				o.take(turn{&recoveryActions[0], 2*seed + i})
			}
			o.take(turn{repairAction, seed})
		})
		if r.violation != nil {
			t.Errorf("seed %d: %v", seed, r)
		}
	}
}
