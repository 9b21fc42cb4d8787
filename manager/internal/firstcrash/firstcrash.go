// Package firstcrash finds the crash that began a crash loop. The later crashes often show only its consequence, such as a
// stale lock file.
package firstcrash

import (
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// Index returns the index in s.Tasks of the first of several consecutive crashes, or -1. Only the slot's newest task may have
// followed them. A new version, or a task that has stayed up, starts a new streak.
func Index(s slot.Slot) int {
	latest := 0
	if !hasCrashed(s.Newest()) {
		latest = 1
	}
	first := latest
	for first+1 < len(s.Tasks) && follows(s.Tasks[first], s.Tasks[first+1]) {
		first++
	}
	if first == latest {
		return -1
	}
	return first
}

// follows reports whether t has crashed soon after an earlier task of the same version.
func follows(t, earlier *clusterpb.Task) bool {
	isRepetition := hasCrashed(t) && slot.Uptime(t, slot.EndedAt(t)) < probation.Max
	return isRepetition && hasCrashed(earlier) && t.GetSpecVersion() == earlier.GetSpecVersion()
}

func hasCrashed(t *clusterpb.Task) bool {
	hasExited := lifecycle.EndedByItself(t.GetStatus().GetState()) && !lifecycle.Asked(t)
	return hasExited && pod.MainStatus(t.GetStatus()).GetStartedAt() != nil && !probation.ExitedByDesign(t) && t.GetRun() == 0
}

// Of returns the earliest first crash of a service's slots, or nil. If number is not 0, only that slot counts.
func Of(st *state.State, serviceID string, number uint32) (earliest *clusterpb.Task) {
	for _, s := range slot.Group(st.TasksOf(serviceID)) {
		i := Index(s)
		// A slot may have recovered from its streak long ago.
		if i < 0 || number != 0 && s.Number != number || slot.Uptime(s.Newest(), st.Time) >= probation.Max {
			continue
		}
		if earliest == nil || slot.EndedAt(s.Tasks[i]).Before(slot.EndedAt(earliest)) {
			earliest = s.Tasks[i]
		}
	}
	return earliest
}
