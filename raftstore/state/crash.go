package state

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/inplace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// stableUptime is the uptime that ends a task's crash streak. Replicas must agree on it, so changing it needs a new state
// format.
const stableUptime = 10 * time.Minute

// recordCrashes dates the restarts in place that t's status adds to the status of old. Reports are coalesced, so one
// report can contain several exits, and also the recovery from them.
func recordCrashes(t, old *clusterpb.Task, now *timestamppb.Timestamp) {
	status := t.GetStatus()
	if before, after := pod.Restarts(old.GetStatus()), pod.Restarts(status); after > before {
		if lifecycle.Uptime(old, now.AsTime()) >= stableUptime {
			t.CrashStreak = 0
		}
		t.CrashStreak += mostNewExits(old.GetStatus(), status)
		if exit, _ := pod.LastExit(status); exit.GetRebooted() {
			t.CrashStreak = 0
		}
		t.CrashedAt, t.RecoveredAt = now, nil
	}
	if lifecycle.Recovering(t) && status.GetState() == lifecycle.Running && !status.GetUnready() {
		t.RecoveredAt = now
	}
}

// mostNewExits counts the exits of the container that has exited most often. A reboot ends all containers together, which
// is not a crash loop.
func mostNewExits(was, is *clusterpb.TaskStatus) (n uint32) {
	for i, c := range is.GetContainers() {
		n = max(n, inplace.NewExits(pod.StatusAt(was, i), c))
	}
	return n
}
