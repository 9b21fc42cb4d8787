// Package clock corrects the cluster's time after a leader's clock was ahead. Without the correction, timers would
// wait until real time caught up with the wrong clock.
package clock

import (
	"time"

	"github.com/muster/muster/manager/control"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// period is the interval for checking whether this leader's own clock was corrected.
const period = 5 * time.Second

// onlyKey is the controller's only work-queue key, because the cluster has a single clock.
const onlyKey = "clock"

// Controller returns the controller that sets the cluster's clock back if the last command's time is ahead of this
// leader's clock. It must run before the controllers that depend on times in the state.
func Controller() *control.Controller {
	return &control.Controller{
		Name:   "clock",
		Keys:   func(*state.State) []string { return []string{onlyKey} },
		KeysOf: func(*state.State, state.Ref) []string { return nil },
		Plan: func(s *state.State, _ string, now time.Time) ([]*raftpb.Change, time.Duration) {
			if s.IsAhead(now) {
				return []*raftpb.Change{state.SetClock()}, period
			}
			return nil, period
		},
	}
}
