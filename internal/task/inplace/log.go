package inplace

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
)

// HasStarted reports whether a container has or had a process, and therefore a log.
func HasStarted(c *clusterpb.ContainerStatus) bool {
	return c.GetState() != pod.Waiting || c.GetLastExit() != nil
}

// SelectProcess narrows the options to the current or the previous process of a container that has restarted in place.
// All of its processes write to one log.
func SelectProcess(options *logspb.LogOptions, c *clusterpb.ContainerStatus, previous bool) {
	last := c.GetLastExit()
	if last == nil {
		return
	}
	start := cmp.Or(last.GetStartedAt(), last.GetFinishedAt())
	switch next := cmp.Or(c.GetStartedAt(), c.GetRestartAt()); {
	case previous:
		if next != nil && (options.GetUntil() == nil || next.AsTime().Before(options.GetUntil().AsTime())) {
			options.Until = next
		}
	case c.GetState() != pod.Waiting: // otherwise the previous process is also the latest
		start = c.GetStartedAt()
	}
	if start.AsTime().After(options.GetSince().AsTime()) {
		options.Since = start
	}
}
