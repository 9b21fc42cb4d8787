package ingress

import (
	"time"

	"github.com/muster/muster/internal/wait"
)

// looksShare is the ratio of the delay after a resync to the resync's duration. Resyncs therefore
// use at most a tenth of one CPU.
const looksShare = 9

// timerShare is the minimum ratio of the periodic resync interval to the CPU time of a resync. In a
// cluster with very many tasks a resync is slow, and changes wait for it.
const timerShare = 100

// settle is how long a resync waits for the rest of a change. The kernel reports a device deletion
// address by address before the device is gone.
const settle = 20 * time.Millisecond

// pace decides when the next resync may run after a kernel notification. If other software
// immediately undoes a repair, later resyncs back off.
type pace struct {
	rest time.Duration // delay after the last resync
	last time.Time     // end of the last resync
	due  time.Time     // earliest next resync, if after last
}

// looked records a resync and whether it repaired anything.
func (p *pace) looked(begin, end time.Time, repaired bool) {
	rest := minRetry
	if repaired && begin.Sub(p.last) < 2*p.rest+settle {
		rest = wait.Double(p.rest, minRetry, maxRetry)
	}
	p.rest = min(max(rest, looksShare*end.Sub(begin)), maxRetry)
	p.last = end
}

// wait returns the delay before the next resync. Later notifications do not postpone it, because
// other software may make changes continuously.
func (p *pace) wait(now time.Time) time.Duration {
	if !p.due.After(p.last) {
		p.due = now.Add(max(settle, p.rest-now.Sub(p.last)))
	}
	return max(0, p.due.Sub(now))
}

// leastRest and mostRest limit the delay after a change, regardless of its cost.
const (
	leastRest = time.Millisecond
	mostRest  = time.Second
)

// rest returns the delay after a change that used the given CPU time. On a node with very many
// ports or flows, consecutive changes therefore use at most half a CPU. Time spent waiting for a
// CPU does not count.
func rest(spent time.Duration) time.Duration { return min(max(spent, leastRest), mostRest) }
