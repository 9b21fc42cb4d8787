// Package restartdelay computes the backoff of a restart policy, for new tasks and for restarts in place.
package restartdelay

import (
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	// minUptime is the minimum time that a task has to stay up for the backoff to reset.
	minUptime = 10 * time.Second
	// minBackoff is the base of the backoff when the delay is 0. The first consecutive restart is
	// then immediate, but later restarts are delayed.
	minBackoff = 100 * time.Millisecond
)

// Of returns the delay before the given consecutive restart attempt.
func Of(policy *clusterpb.RestartPolicy, attempt uint32) time.Duration {
	delay, limit := max(0, spec.RestartDelay(policy)), spec.RestartMaxDelay(policy)
	switch attempt {
	case 0:
		return 0
	case 1:
		return delay
	}
	return wait.Delay(max(delay, minBackoff), limit, attempt)
}

// Resets reports whether an attempt stayed up for longer than both minUptime and the delay that preceded it.
func Resets(policy *clusterpb.RestartPolicy, attempt uint32, uptime time.Duration) bool {
	return uptime > max(minUptime, Of(policy, attempt))
}
