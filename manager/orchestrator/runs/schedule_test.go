package runs

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const eachMinute = "* * * * *"

func TestOverlap(t *testing.T) {
	for _, tt := range []struct {
		overlap clusterpb.JobPolicy_Overlap
		runs    string
		tasks   int
		skipped string
	}{
		{clusterpb.JobPolicy_OVERLAP_UNSPECIFIED, "1 completed 01:00, 2 running 03:00", 2, "run 1 has not finished"},
		{clusterpb.JobPolicy_OVERLAP_QUEUE, "1 completed 01:00, 2 running 02:30, 3 queued", 2, ""},
		{clusterpb.JobPolicy_OVERLAP_REPLACE, "1 replaced 01:00, 2 replaced 02:00, 3 running 03:00", 3, ""},
	} {
		t.Run(tt.overlap.String(), func(t *testing.T) {
			w := newWorld(t, &policy{Schedule: eachMinute, Overlap: tt.overlap}, 90*time.Second)
			w.pass(190)
			w.expect(tt.runs, tt.tasks)
			if got := w.status().GetSkippedReason(); got != tt.skipped {
				t.Errorf("skipped because %q, want %q", got, tt.skipped)
			}
		})
	}
}

func TestQueueIsBounded(t *testing.T) {
	w := newWorld(t, &policy{Schedule: "@every 1s", Overlap: clusterpb.JobPolicy_OVERLAP_QUEUE}, time.Hour)
	w.pass(20)
	if s := w.status(); len(s.GetQueue()) != 10 || s.GetSkippedReason() != "10 runs are already queued" {
		t.Errorf("status is %v, want 10 queued and the others skipped", s)
	}
}

func TestMissedRuns(t *testing.T) {
	const skip = clusterpb.JobPolicy_MISSED_SKIP
	for name, tt := range map[string]struct {
		missed clusterpb.JobPolicy_Missed
		outage time.Duration
		runs   string
		tasks  int
	}{
		"missed runs start one run":             {0, 1000*time.Hour + 10*time.Minute, "1 completed 10:00", 1},
		"missed runs are skipped":               {skip, 70 * time.Minute, "", 0},
		"one minute late is not missed":         {skip, 61 * time.Minute, "1 completed 01:00", 1},
		"latest of several times is not missed": {skip, 3*time.Hour + 20*time.Second, "1 completed 00:20", 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, &policy{Schedule: "@hourly", Missed: tt.missed}, time.Second)
			w.Now = w.Now.Add(tt.outage)
			w.work()
			w.pass(5)
			w.expect(tt.runs, tt.tasks)
			if got, want := w.status().GetNextAt().AsTime(), w.Now.Truncate(time.Hour).Add(time.Hour); !got.Equal(want) {
				t.Errorf("next run at %v, want %v", got, want)
			}
		})
	}
}

// TestClockGoesBack checks that a scheduled time does not fire again on a leader whose clock is
// slightly behind. A clock that was far ahead must not stall the schedule.
func TestClockGoesBack(t *testing.T) {
	for back, want := range map[time.Duration]uint64{10 * time.Second: 1, 24*time.Hour + 10*time.Second: 2} {
		w := newWorld(t, &policy{Schedule: eachMinute}, time.Second)
		w.pass(62)
		w.Now = w.Now.Add(-back)
		w.Apply(state.SetClock())
		w.pass(20)
		if got := w.status().GetLastNumber(); got != want {
			t.Errorf("set back by %v: %d runs, want %d", back, got, want)
		}
	}
}

// TestStoredTimeIsCheckedAgain checks that a stored next run time fires only if it matches the schedule. Release
// 08fe4ff7 stored a nonmatching time for "the first Sunday", because that release combined the day fields with OR.
func TestStoredTimeIsCheckedAgain(t *testing.T) {
	w := newWorld(t, &policy{Schedule: "0 0 1-7 * */7"}, time.Second)
	sunday := w.status().GetNextAt().AsTime()
	old := job.Clone(w.status())
	old.NextAt = timestamppb.New(w.Now.Add(time.Second))
	w.Apply(state.SetJobStatus("job", old))
	w.pass(2)
	w.expect("", 0)
	if got := w.status().GetNextAt().AsTime(); !got.Equal(sunday) || got.Weekday() != time.Sunday {
		t.Errorf("next run at %v, want the first Sunday", got)
	}
}

// TestChangesWaitForTheSchedule checks that spec changes neither start a scheduled job nor stop its
// current run.
func TestChangesWaitForTheSchedule(t *testing.T) {
	w := newWorld(t, &policy{Schedule: eachMinute}, 10*time.Second)
	w.pass(62)
	w.Put("job", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
	w.pass(20)
	w.Put("job", func(s *clusterpb.ServiceSpec) { spec.SetReplicas(s, 2) })
	w.Put("job", func(s *clusterpb.ServiceSpec) { s.Job.Schedule = "@every 15s" })
	w.pass(7)
	w.expect("1 completed 01:00", 1)
	w.pass(1)
	w.expect("1 completed 01:00, 2 running 01:30", 3)
}

func TestDeadNodeDoesNotBlockGlobalRun(t *testing.T) {
	w := newWorld(t, &policy{Schedule: eachMinute}, 10*time.Second, global)
	w.pass(62)
	w.SetNode("b", clusterpb.NodeStatus_STATE_DOWN)
	w.pass(70)
	w.AddNode("c") // too late for the second run
	w.pass(1)
	w.expect("1 replaced 01:00, 2 completed 02:00", 3)
}

// TestPause checks that the current run continues after a pause, and that times scheduled during
// the pause are skipped.
func TestPause(t *testing.T) {
	w := newWorld(t, &policy{Schedule: eachMinute, Overlap: clusterpb.JobPolicy_OVERLAP_QUEUE}, 10*time.Second)
	w.pass(62)
	w.Apply(state.PauseService(w.Service("job"), true))
	w.pass(120)
	w.expect("1 running 01:00", 1)
	w.Apply(state.PauseService(w.Service("job"), false))
	w.pass(60)
	w.expect("1 completed 01:00, 2 running 04:00", 3)
}
