package agent

import (
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// maxMissedHeartbeats is the number of unanswered heartbeats after which the worker considers the manager gone. Any
// message from the manager resets the count. The limit counts heartbeats instead of seconds, because a worker that was
// starved of CPU may have messages that it has not read yet. That worker should keep its session, since a new session
// would cost even more CPU.
const maxMissedHeartbeats = 3

// heartbeater exchanges heartbeats, so that each side of a session can detect that the other is
// alive.
type heartbeater struct {
	out          *sender
	period       time.Duration
	beat         *time.Ticker
	lastReceived time.Time
	missed       int // heartbeats sent since the last message was received
	outstanding  int // heartbeats that were not echoed yet
}

func newHeartbeater(out *sender, period time.Duration) *heartbeater {
	if period <= 0 {
		period = time.Second
	}
	return &heartbeater{out: out, period: period, beat: time.NewTicker(period), lastReceived: time.Now()}
}

// send sends a heartbeat, unless the manager has been silent for too long.
func (p *heartbeater) send() error {
	if p.missed >= maxMissedHeartbeats {
		return fmt.Errorf("no response for %v: %w", time.Since(p.lastReceived).Round(time.Millisecond), errdefs.ErrUnavailable)
	}
	p.missed++
	p.outstanding++
	p.out.put(heartbeat())
	p.align()
	return nil
}

// align moves the next heartbeat to a moment at which the daemon and the leader wake up anyway. Large clusters have
// longer periods, and their heartbeats stay spread out.
func (p *heartbeater) align() {
	if p.period == time.Second {
		p.beat.Reset(p.period - wait.Tick + wait.UntilTick(wait.Tick))
	}
}

// recordMessage records that a message was received, and reports whether it was only a heartbeat.
func (p *heartbeater) recordMessage(msg *dispatchpb.SessionResponse) bool {
	p.lastReceived, p.missed = time.Now(), 0
	if msg.GetHeartbeat() != nil {
		if p.outstanding > 0 {
			p.outstanding--
		} else {
			// This is not an echo: the manager requests an immediate heartbeat.
			p.outstanding++
			p.out.put(heartbeat())
		}
		return true
	}
	if d := msg.GetAssignments().GetSettings().GetHeartbeatPeriod().AsDuration(); d > 0 && d != p.period {
		p.period = d // the cluster's settings changed
		p.beat.Reset(d)
	}
	return false
}

func heartbeat() *dispatchpb.SessionRequest {
	return &dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Heartbeat{Heartbeat: &dispatchpb.Heartbeat{}}}
}
