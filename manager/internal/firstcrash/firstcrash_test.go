package firstcrash

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func taskOf(word string) *clusterpb.Task {
	start := time.Unix(1e9, 0)
	end := timestamppb.New(start.Add(time.Minute))
	if strings.HasSuffix(word, "-late") {
		end = timestamppb.New(start.Add(time.Hour))
	}
	process := &clusterpb.ContainerStatus{StartedAt: timestamppb.New(start), FinishedAt: end}
	t := &clusterpb.Task{
		Desired: lifecycle.Running, RunningAt: process.GetStartedAt(), SpecVersion: 2,
		Status: &clusterpb.TaskStatus{State: lifecycle.Failed, At: end, Containers: []*clusterpb.ContainerStatus{process}},
	}
	switch word {
	case "running":
		t.Status.State = lifecycle.Running
	case "stopped", "stopped-late":
		t.Status.State = lifecycle.Shutdown
	case "lost", "lost-late":
		t.Status.State, t.Status.At = lifecycle.Running, process.GetStartedAt()
		t.Desired, t.DesiredAt = lifecycle.Shutdown, end
	case "lost-and-returned":
		t.Status.State, t.Status.At = lifecycle.Shutdown, timestamppb.New(start.Add(time.Hour))
		t.Desired, t.DesiredAt = lifecycle.Shutdown, end
	case "rebooted", "rebooted-late":
		process.Rebooted = true
	case "running-newer":
		t.Status.State, t.SpecVersion = lifecycle.Running, 3
	case "completed":
		t.Status.State = lifecycle.Complete
	case "unstarted":
		t.Status.Containers = nil
	case "crashed-older":
		t.SpecVersion = 1
	}
	return t
}

func TestIndex(t *testing.T) {
	for newestFirst, want := range map[string]int{
		"running":                 -1,
		"running crashed stopped": -1,
		"crashed crashed":         1,
		"running crashed crashed crashed stopped":      3,
		"running crashed crashed-late crashed crashed": 2,
		"running crashed crashed crashed-older":        2,
		"running stopped crashed crashed":              3,
		"running stopped-late crashed crashed":         -1,
		"running-newer stopped crashed crashed":        -1,
		"crashed lost unstarted crashed":               3,
		"crashed crashed lost-late crashed":            1,
		"crashed lost-and-returned crashed":            2,
		"crashed rebooted crashed":                     2,
		"crashed crashed rebooted-late":                1,
		"crashed crashed running crashed crashed":      1,
		"crashed crashed completed crashed":            1,
		"running completed completed completed":        -1,
		"running unstarted unstarted unstarted":        -1,
	} {
		var s slot.Slot
		for word := range strings.FieldsSeq(newestFirst) {
			s.Tasks = append(s.Tasks, taskOf(word))
		}
		if got := Index(s); got != want {
			t.Errorf("%s: got %d, want %d", newestFirst, got, want)
		}
	}
}

func loopingTask(word string) *clusterpb.Task {
	t := taskOf("running")
	at := t.GetStatus().GetAt()
	own := t.GetStatus().GetContainers()[0]
	own.LastExit, own.FirstCrash = &clusterpb.ContainerExit{FinishedAt: at}, &clusterpb.FirstCrash{FinishedAt: at}
	t.CrashedAt, t.DesiredAt = at, at
	if word != "looping" {
		t.Desired = lifecycle.Shutdown
	}
	switch word {
	case "crashed-once":
		own.FirstCrash = nil
	case "recovered":
		t.DesiredAt = timestamppb.New(at.AsTime().Add(time.Hour))
	case "older-version":
		t.SpecVersion = 1
	case "other-run":
		t.Run = 1
	}
	return t
}

func TestLoopInPlaceContinuesAfterAReplacement(t *testing.T) {
	for newestFirst, want := range map[string]int{
		"looping replaced replaced":     2,
		"looping crashed-once replaced": 2,
		"looping recovered replaced":    0,
		"looping looping":               0,
		"looping older-version":         0,
		"looping other-run":             0,
	} {
		var s slot.Slot
		for word := range strings.FieldsSeq(newestFirst) {
			s.Tasks = append(s.Tasks, loopingTask(word))
		}
		c := withinTasks(s, s.Newest().GetCrashedAt().AsTime())
		if got := slices.Index(s.Tasks, c.Task); got != want {
			t.Errorf("%s: got %d, want %d", newestFirst, got, want)
		}
	}
}

// slotCrashedAt returns a slot with a running task after the given crashes, newest first.
func slotCrashedAt(now time.Time, crashes ...time.Time) slot.Slot {
	running := taskOf("running")
	running.RunningAt = timestamppb.New(now)
	s := slot.Slot{Tasks: []*clusterpb.Task{running}}
	for _, at := range crashes {
		crashed := taskOf("crashed")
		crashed.Status.At = timestamppb.New(at)
		crashed.Status.Containers[0].FinishedAt = timestamppb.New(at)
		s.Tasks = append(s.Tasks, crashed)
	}
	return s
}

func TestALoopIsPreferredToASingleCrash(t *testing.T) {
	second := func(n int64) time.Time { return time.Unix(1e9+n, 0) }
	now := second(60)
	early, late, loop := slotCrashedAt(now, second(10)), slotCrashedAt(now, second(20)), slotCrashedAt(now, second(40), second(30))
	for name, c := range map[string]struct {
		slots       []slot.Slot
		since, want time.Time
	}{
		"a later loop":                     {[]slot.Slot{early, loop, late}, second(0), second(30)},
		"a loop that precedes the finding": {[]slot.Slot{loop}, second(50), second(30)},
		"single crashes":                   {[]slot.Slot{late, early}, second(0), second(10)},
		"a crash before the finding":       {[]slot.Slot{early, late}, second(15), second(20)},
	} {
		if got := earliestCrash(c.slots, c.since, now); got == nil || !got.At.Equal(c.want) {
			t.Errorf("%s: got %+v, want the crash at %v", name, got, c.want)
		}
	}
}
