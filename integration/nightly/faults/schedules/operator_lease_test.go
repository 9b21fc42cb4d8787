package schedules

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/finding"
)

var leaseActions = []action{
	{"the database's daemon restarts slowly, and its node then fails", 5, canArm, func(o *operator) {
		o.failOverAfter(func(h *host) {
			o.stopBeyondLease(h)
			o.bringBack(h)
			time.Sleep(detectionTime)
			o.takeAway(h, cutOff)
		})
	}},
	{"the database's daemon is stopped, and does not return", 3, canArm, func(o *operator) {
		o.failOverAfter(func(h *host) {
			due := time.Now().Add(finding.RebootTime)
			o.stopBeyondLease(h)
			time.Sleep(time.Until(due))
		})
	}},
}

// stopBeyondLease stops a daemon for longer than the lease. The database must stay reachable.
func (o *operator) stopBeyondLease(h *host) {
	o.notef("%s$ systemctl stop muster", h.Name)
	h.set(daemonDown)
	o.cluster.StopGracefully(h.Node)
	time.Sleep(failoverAfter + heartbeatPeriod)
	for _, c := range cluster.Containers(h.Node) {
		if cluster.Fenced(h.Node, c.Task.GetId()) {
			o.report(violation(errDisrupted, "a planned stop has cut off %s on %s", c.Task.GetServiceName(), h.Name))
		}
	}
}

func TestOperatorStopsTheDatabasesDaemon(t *testing.T) {
	for i := range leaseActions {
		stop := &leaseActions[i]
		r := withOperator(t, 1, func(o *operator) {
			o.setStandby()
			o.take(turn{stop, 1})
			o.take(turn{repairAction, 2})
		})
		if r.violation != nil || r.reached[stop.name] != 1 {
			t.Error(r)
		}
	}
}
