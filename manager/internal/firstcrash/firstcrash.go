// Package firstcrash finds the crash that began a crash loop. The later crashes often show only its consequence, such as a
// stale lock file.
package firstcrash

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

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
	first, last := LatestStreak(s)
	if isCurrent := last == 0 || last == 1 && !hasCrashed(s.Newest()); !isCurrent {
		return -1
	}
	return first
}

// LatestStreak returns the indexes in s.Tasks of the first and last crash of the slot's latest streak, even if it is
// over. Both are -1 if there is none.
func LatestStreak(s slot.Slot) (first, last int) {
	for last := range s.Tasks {
		first := last
		for first+1 < len(s.Tasks) && follows(s.Tasks[first], s.Tasks[first+1]) {
			first++
		}
		if first > last {
			return first, last
		}
	}
	return -1, -1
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

// Crash is the first crash of a streak.
type Crash struct {
	Task *clusterpb.Task
	// At is the time of the exit by the leader's clock, and Cause describes the exit.
	At    time.Time
	Cause string

	container int
	logEnd    *timestamppb.Timestamp // set if later processes have written to the same log
}

// Of returns the earliest first crash of a service's slots, or nil. If number is not 0, only that slot counts.
func Of(st *state.State, serviceID string, number uint32) (earliest *Crash) {
	for _, s := range slot.Group(st.TasksOf(serviceID)) {
		if number != 0 && s.Number != number {
			continue
		}
		c := cmp.Or(amongTasks(s, st.Time), withinTask(s.Newest(), st.Time))
		if c != nil && (earliest == nil || c.At.Before(earliest.At)) {
			earliest = c
		}
	}
	return earliest
}

// amongTasks returns the first crash of a slot whose tasks are replaced, unless the slot has recovered long ago.
func amongTasks(s slot.Slot, now time.Time) *Crash {
	i := Index(s)
	if i < 0 || slot.Uptime(s.Newest(), now) >= probation.Max {
		return nil
	}
	t := s.Tasks[i]
	hasFailed := func(c *clusterpb.ContainerStatus) bool { return c.GetErr() != "" }
	return &Crash{Task: t, At: slot.EndedAt(t), Cause: slot.Cause(t), container: max(0, slices.IndexFunc(t.GetStatus().GetContainers(), hasFailed))}
}

// withinTask is like amongTasks, for restarts in place.
func withinTask(t *clusterpb.Task, now time.Time) *Crash {
	last, i := pod.LastExit(t.GetStatus())
	if last == nil {
		return nil
	}
	own := pod.StatusAt(t.GetStatus(), i)
	hasRecovered := !pod.AwaitsRestart(own) && now.Sub(t.GetCrashedAt().AsTime()) >= probation.Max
	first := own.GetFirstCrash()
	if first == nil || hasRecovered {
		return nil
	}
	streak := last.GetFinishedAt().AsTime().Sub(first.GetFinishedAt().AsTime())
	return &Crash{Task: t, At: t.GetCrashedAt().AsTime().Add(-streak), Cause: first.GetErr(), container: i, logEnd: first.GetRestartedAt()}
}
