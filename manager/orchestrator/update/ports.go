package update

import (
	"fmt"
	"time"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// portWait is the port check's objection to a serving task. The zero value is no objection.
type portWait struct {
	ports []uint32
	// until is the end of the wait. It is zero if only the progress deadline limits the wait.
	until time.Time
	// required is set if the slot fails at the end of the wait. Otherwise the rollout continues.
	required bool
}

func (w portWait) isOver(now time.Time) bool {
	return len(w.ports) == 0 || !w.required && !w.until.After(now)
}

// portWaitOf applies the port check to a task. Only a new version can fail it. Any other task gets as long as it is known
// to need.
func (p *planner) portWaitOf(t *clusterpb.Task) portWait {
	isNew := t.GetSpecVersion() == p.svc.GetSpecVersion()
	if !listening.MissesPort(t) || !isNew || !lifecycle.Serving(t) || !guard.ChecksPorts(p.svc) {
		return portWait{}
	}
	missed, missedAll := listening.Missed(t), listening.MissedAll(t)
	required := p.change() == guard.NewVersion
	used := listening.Common(missed, p.svc.GetUpdate().GetUsedPorts())
	var w portWait
	switch {
	case len(missedAll) > 0 && listening.Stopped(t): // some servers reopen their port after a start page
		w = portWait{missedAll, guard.ServingSince(t).Add(listening.Grace), required}
	case required:
		w = portWait{ports: listening.Union(missedAll, used), required: true}
	case p.change() == guard.Return: // its predecessor may have had more ports
		w = portWait{ports: missedAll, until: t.GetRunningAt().AsTime().Add(listening.Patience(t, 0))}
	default:
		w = portWait{ports: listening.Union(missed, missedAll), until: t.GetRunningAt().AsTime().Add(listening.Patience(t, 0))}
	}
	if w.isOver(p.now) {
		w = p.startWaitOf(t)
	}
	if w.isOver(p.now) {
		return portWait{}
	}
	if w.until.After(p.now) {
		p.wake(w.until)
	}
	return w
}

// startWaitOf returns the wait for a task that its node has declared running before all published ports were open, because
// no other replica served. Those ports get as much time as if the node had waited.
func (p *planner) startWaitOf(t *clusterpb.Task) portWait {
	c := pod.MainStatus(t.GetStatus())
	if !t.GetHold() || !c.GetListening() || len(t.GetPorts()) == 0 {
		return portWait{}
	}
	unopened := listening.Without(listening.Missed(t), c.GetListenedPorts())
	return portWait{ports: unopened, until: t.GetRunningAt().AsTime().Add(listening.Timeout + spec.Monitor(p.cfg))}
}

// works reports whether a task serves, and the port check does not wait for it. t may be nil.
func (p *planner) works(t *clusterpb.Task) bool {
	return lifecycle.Serving(t) && len(p.portWaitOf(t).ports) == 0
}

// portFailure returns why a task fails the port check before the progress deadline, or "".
func (p *planner) portFailure(t *clusterpb.Task) string {
	if w := p.portWaitOf(t); !w.required || w.until.IsZero() || w.until.After(p.now) {
		return ""
	}
	return guard.WithOverride(p.svc, "it has stopped listening on "+listening.Format(listening.Silent(t)))
}

// describePortWait returns the port check's objection to a task, without a subject, or "".
func (p *planner) describePortWait(t *clusterpb.Task) string {
	ports := p.portWaitOf(t).ports
	if len(ports) == 0 {
		return ""
	}
	text := listening.Contrast(listening.Open(t), ports)
	if len(listening.Common(ports, p.svc.GetUpdate().GetUsedPorts())) > 0 {
		text += ", which clients use"
	}
	return guard.WithOverride(p.svc, text)
}

// reportPortWait records in the status that the rollout waits for a task's ports, unless it names another task already.
func (p *planner) reportPortWait(t *clusterpb.Task) {
	if text := p.describePortWait(t); text != "" && p.status.GetBlocked() == "" {
		p.status.Blocked = fmt.Sprintf("task %s %s", id.Short(t.GetId()), text)
	}
}
