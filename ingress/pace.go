package ingress

import (
	"time"

	"github.com/muster/muster/internal/wait"
)

// Resyncs may use resyncBurst of CPU time in a burst. After that, they are limited to 1/resyncShare of a CPU. The burst
// lets a repair start immediately after another, for example when a host restarts several network services.
const (
	resyncShare = 10
	resyncBurst = 3 * time.Second
)

// resyncIntervalFactor is the minimum ratio of the periodic resync interval to the CPU time of a resync. It makes
// resyncs less frequent in a cluster with very many tasks, where each resync is slow and delays changes.
const resyncIntervalFactor = 100

// settleDelay is how long a resync waits for the rest of a change. For example, when a device is deleted, the kernel
// reports the removal of each address before the device itself is gone.
const settleDelay = 20 * time.Millisecond

// pace decides when the next resync may run after a kernel notification. If other software
// immediately undoes a repair, later resyncs back off.
type pace struct {
	rest time.Duration // delay after the last resync
	last time.Time     // end of the last resync
	due  time.Time     // earliest next resync; valid only if later than last
	debt time.Duration // idle time needed after the last resync to return to the CPU share
}

// recordResync records a resync, its CPU time and whether it repaired anything. Time spent waiting for a CPU does not
// count. Otherwise repairs would be delayed even more on a busy host.
func (p *pace) recordResync(begin, end time.Time, spent time.Duration, repaired bool) {
	const credit = resyncShare * resyncBurst
	rest := minRetry
	if repaired && begin.Sub(p.last) < 2*p.rest+settleDelay {
		rest = wait.Double(p.rest, minRetry, maxRetry)
	}
	p.debt = min(max(0, p.debt-end.Sub(p.last))+resyncShare*spent, credit+maxRetry)
	p.rest, p.last = max(rest, p.debt-credit), end
}

// wait returns the delay before the next resync. Later notifications do not postpone the resync, because other software
// may make changes continuously.
func (p *pace) wait(now time.Time) time.Duration {
	if !p.due.After(p.last) {
		p.due = now.Add(max(settleDelay, p.rest-now.Sub(p.last)))
	}
	return max(0, p.due.Sub(now))
}

// minChangeDelay and maxChangeDelay are the limits of the delay after a change, regardless of its
// CPU time.
const (
	minChangeDelay = time.Millisecond
	maxChangeDelay = time.Second
)

// delayAfterChange returns the delay after a change that used the given CPU time. The delay limits consecutive changes
// to half a CPU, which matters on a node with very many ports or flows. Time spent waiting for a CPU does not count.
func delayAfterChange(spent time.Duration) time.Duration {
	return min(max(spent, minChangeDelay), maxChangeDelay)
}
