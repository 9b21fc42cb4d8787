// Package firstcrash finds the crash that began a crash loop. The later crashes often show only its consequence, such as a
// stale lock file.
package firstcrash

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// Index returns the index in s.Tasks of the first of several consecutive crashes, or -1. Only interrupted tasks and the
// slot's newest task may have followed them. A new version, or a task that has stayed up, starts a new streak.
func Index(s slot.Slot) int {
	first, last := LatestStreak(s)
	if last <= 0 { // there is no streak, or the newest task is part of it
		return first
	}
	if isCurrent := !hasCrashed(s.Newest()) && previous(s, 0) == last; !isCurrent {
		return -1
	}
	return first
}

// LatestStreak returns the indexes in s.Tasks of the first and last crash of the slot's latest streak, even if it is
// over. Both are -1 if there is none.
func LatestStreak(s slot.Slot) (first, last int) {
	for last := range s.Tasks {
		first := last
		for crashedEarly(s.Tasks[first]) {
			earlier := previous(s, first)
			if earlier < 0 {
				break
			}
			first = earlier
		}
		if first > last {
			return first, last
		}
	}
	return -1, -1
}

// previous returns the index of the crash that precedes task i and has its version, or -1. Only interrupted tasks may lie
// between the two.
func previous(s slot.Slot, i int) int {
	for j := i + 1; j < len(s.Tasks) && s.Tasks[j].GetSpecVersion() == s.Tasks[i].GetSpecVersion(); j++ {
		if hasCrashed(s.Tasks[j]) {
			return j
		}
		if !wasInterrupted(s.Tasks[j]) {
			break
		}
	}
	return -1
}

// wasInterrupted reports whether a task that has not crashed was replaced too early to show a recovery, such as after a
// drain, a reboot, a failed start or the loss of its node.
func wasInterrupted(t *clusterpb.Task) bool {
	if lifecycle.Wanted(t) || probation.ExitedByDesign(t) {
		return false
	}
	uptime := slot.Uptime(t, slot.EndedAt(t))
	if t.GetDesired() > lifecycle.Running && t.GetRunningAt() != nil { // a lost node reports the end late, or never
		uptime = t.GetDesiredAt().AsTime().Sub(t.GetRunningAt().AsTime())
	}
	return uptime < probation.Max
}

func crashedEarly(t *clusterpb.Task) bool {
	return hasCrashed(t) && slot.Uptime(t, slot.EndedAt(t)) < probation.Max
}

func hasCrashed(t *clusterpb.Task) bool {
	hasExited := lifecycle.EndedByItself(t.GetStatus().GetState()) && !lifecycle.Asked(t) && !inplace.EndedWithHost(t)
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
func Of(st *state.State, serviceID string, number uint32) *Crash {
	slots := slot.Group(st.TasksOf(serviceID))
	if number != 0 {
		slots = slices.DeleteFunc(slots, func(s slot.Slot) bool { return s.Number != number })
	}
	return earliestLoop(slots, st.Time)
}

// earliestLoop returns the earliest first crash of the slots that are in a crash loop, or nil.
func earliestLoop(slots []slot.Slot, now time.Time) (first *Crash) {
	for _, s := range slots {
		first = earlierOf(first, cmp.Or(amongTasks(s, now), withinTasks(s, now)))
	}
	return first
}

// earliestCrash is like earliestLoop. If no slot is in a loop, it returns the earliest single crash at or after since.
func earliestCrash(slots []slot.Slot, since, now time.Time) *Crash {
	first := earliestLoop(slots, now)
	if first != nil {
		return first
	}
	for _, s := range slots {
		if c := unrepeated(s, now); c != nil && !c.At.Before(since) {
			first = earlierOf(first, c)
		}
	}
	return first
}

// earlierOf returns the earlier of two crashes, either of which may be nil.
func earlierOf(a, b *Crash) *Crash {
	if a == nil || b != nil && b.At.Before(a.At) {
		return b
	}
	return a
}

// amongTasks returns the first crash of a slot whose tasks are replaced, unless the slot has recovered long ago.
func amongTasks(s slot.Slot, now time.Time) *Crash {
	i := Index(s)
	if i < 0 || slot.Uptime(s.Newest(), now) >= probation.Max {
		return nil
	}
	return crashOf(s.Tasks[i])
}

func crashOf(t *clusterpb.Task) *Crash {
	hasFailed := func(c *clusterpb.ContainerStatus) bool { return c.GetErr() != "" }
	return &Crash{Task: t, At: slot.EndedAt(t), Cause: slot.Cause(t), container: max(0, slices.IndexFunc(t.GetStatus().GetContainers(), hasFailed))}
}

// withinTasks is like amongTasks, for restarts in place. If a loop begins soon after its task's start, it continues the loop
// of the replaced task.
func withinTasks(s slot.Slot, now time.Time) *Crash {
	c := withinTask(s.Newest(), now)
	if c == nil {
		return nil
	}
	for _, t := range s.Tasks[1:] {
		beganEarly := c.Task.GetRunningAt() == nil || c.At.Sub(c.Task.GetRunningAt().AsTime()) < probation.Max
		isSameWork := t.GetSpecVersion() == c.Task.GetSpecVersion() && t.GetRun() == c.Task.GetRun()
		if !beganEarly || !isSameWork || lifecycle.Wanted(t) {
			break
		}
		if earlier := withinTask(t, t.GetDesiredAt().AsTime()); earlier != nil {
			c = earlier
		} else if !wasInterrupted(t) {
			break
		}
	}
	return c
}

// withinTask returns the first crash of the loop that a task was in at the given time, or nil.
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

// unrepeated returns a slot's recent crash that has caused its first restart, or nil.
func unrepeated(s slot.Slot, now time.Time) *Crash {
	t := s.Newest()
	if slot.Uptime(t, now) >= probation.Max || probation.ExitedByDesign(t) {
		return nil
	}
	if failed := inplace.LastFailure(t); hasCrashed(failed) && failed.GetAttempt() == 0 {
		c := crashOf(failed)
		c.Task, c.logEnd = t, pod.StatusAt(t.GetStatus(), c.container).GetStartedAt()
		return c
	}
	if i := previous(s, 0); i >= 0 && s.Tasks[i].GetAttempt() == 0 {
		return crashOf(s.Tasks[i])
	}
	return nil
}
