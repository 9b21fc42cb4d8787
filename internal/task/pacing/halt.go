package pacing

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// IsHalted reports whether failures have paused a rollout.
func IsHalted(u *clusterpb.UpdateStatus) bool {
	return rollout.IsPaused(u.GetState()) && rollout.HasFailed(u)
}

// IsHaltedAt reports whether failures have paused an update, and the given slot is among them.
func IsHaltedAt(u *clusterpb.UpdateStatus, slot uint32) bool {
	return IsHalted(u) && !rollout.IsRollback(u.GetState()) && rollout.Progress(u, slot).GetFailed()
}
