package ingress

import (
	"time"

	"github.com/muster/muster/internal/wait"
)

// resyncDelayFactor is the ratio of the delay after a resync to the resync's duration. Resyncs
// therefore use at most a tenth of one CPU.
const resyncDelayFactor = 9

// resyncIntervalFactor is the minimum ratio of the periodic resync interval to the CPU time of a
// resync. In a cluster with very many tasks a resync is slow, and changes wait for it.
const resyncIntervalFactor = 100

// settleDelay is how long a resync waits for the rest of a change. The kernel reports a device deletion
// address by address before the device is gone.
const settleDelay = 20 * time.Millisecond

// pace decides when the next resync may run after a kernel notification. If other software
// immediately undoes a repair, later resyncs back off.
type pace struct {
	rest time.Duration // delay after the last resync
	last time.Time     // end of the last resync
	due  time.Time     // earliest next resync; valid only if later than last
}

// recordResync records a resync and whether it repaired anything.
func (p *pace) recordResync(begin, end time.Time, repaired bool) {
	rest := minRetry
	if repaired && begin.Sub(p.last) < 2*p.rest+settleDelay {
		rest = wait.Double(p.rest, minRetry, maxRetry)
	}
	p.rest = min(max(rest, resyncDelayFactor*end.Sub(begin)), maxRetry)
	p.last = end
}

// wait returns the delay before the next resync. Later notifications do not postpone it, because
// other software may make changes continuously.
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

// delayAfterChange returns the delay after a change that used the given CPU time. On a node with
// very many ports or flows, consecutive changes therefore use at most half a CPU. Time spent
// waiting for a CPU does not count.
func delayAfterChange(spent time.Duration) time.Duration {
	return min(max(spent, minChangeDelay), maxChangeDelay)
}
