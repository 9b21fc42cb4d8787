package schedules

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

const (
	failoverAfter = detectionTime + 2*heartbeatPeriod
	failedOver    = "failed-over"
)

var automaticActions = []action{
	{"the database fails over automatically", 8, canArm, (*operator).failOverAutomatically},
	{"the database's node returns before an automatic failover", 3, canArm, (*operator).returnInTime},
}

func canArm(o *operator) bool {
	return hasWorkingStandby(o) && canFailOver(o) && o.allOnline() && o.databaseCanRun() && !isEmptied(o)
}

// arm enables the automatic failover until the result is called, so that the outages of other actions cause none.
func (o *operator) arm() (disarm func()) {
	o.must("volume update --failover-after %s --failover-max-age 15m data", failoverAfter) // the writers outlast a stopped daemon
	time.Sleep(standbyInterval)
	o.awaitRound(time.Now())
	return func() { o.must("volume update --failover-after default --failover-max-age default data") }
}

// returnInTime relies on the ledger, which rejects a server on another node.
func (o *operator) returnInTime() {
	defer o.arm()()
	h := o.db.node()
	o.takeAway(h, cutOff)
	time.Sleep(upTo(o.rand, 2*heartbeatPeriod))
	o.bringBack(h)
	time.Sleep(2 * failoverAfter)
}

func (o *operator) failOverAutomatically() {
	o.failOverAfter(func(h *host) { o.takeAway(h, pick(o.rand, []hostState{poweredOff, cutOff, daemonDown})) })
}

// failOverAfter may lose only the rows within the span that the failover reports. The old server must be fenced
// when the new one starts.
func (o *operator) failOverAfter(lose func(*host)) {
	defer o.arm()()
	from, to, start := o.db.node(), o.data.standby, time.Now()
	older := o.db.oldCopy(to)
	var (
		move  *clusterpb.VolumeMove
		taken version
	)
	accepts := func(v version) bool {
		taken = cmp.Or(taken, v)
		for _, c := range cluster.Containers(from.Node) {
			if c.Task.GetServiceName() == "db" && !cluster.Fenced(from.Node, c.Task.GetId()) {
				o.report(violation(errSecondWriter, "a server starts on %s before the one on %s is fenced", to.Name, from.Name))
			}
		}
		return slices.Contains(o.db.wasHead(start.Add(-staleAge), time.Now()), v)
	}
	o.data.failedOver = true
	o.replace(&offer{node: to, accepts: accepts, fences: true}, func() cluster.Output {
		lose(from)
		o.await(func() error {
			view, err := o.inspect("data")
			if move = view.GetVolume().GetMove(); move.GetPhase() != volume.Done || move.GetStartedAt().AsTime().Before(start) {
				return cmp.Or(err, violation(errNotDone, "there is no automatic failover: %v", view.GetVolume()))
			}
			return o.expectFinding("data", failedOver)
		})
		return cluster.Output{}
	})
	if v := locked(o.db, func() version { return taken }); !o.failed() && !slices.Contains(o.db.between(move.GetCapturedAt().AsTime(), move.GetFencedAt().AsTime()), v) {
		o.report(violation(errRowsLost, "the database continues after row %d, which is not in the span of %v", v, move))
	}
	if older != nil && o.db.node() == to {
		o.data.retired = append(o.data.retired, older.version)
	}
}
