package lifecycle

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestAdvances(t *testing.T) {
	tests := map[string]struct {
		current, next clusterpb.TaskState
		want          bool
	}{
		"forward":                  {Preparing, Running, true},
		"same state, new details":  {Running, Running, true},
		"backward":                 {Running, Starting, false},
		"terminal to running":      {Failed, Running, false},
		"terminal to terminal":     {Shutdown, Failed, false},
		"remove is never observed": {Running, Remove, false},
		"unspecified state":        {New, clusterpb.TaskState_TASK_STATE_UNSPECIFIED, false},
		"rejected before starting": {Assigned, Rejected, true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := Advances(tt.current, tt.next); got != tt.want {
				t.Errorf("Advances(%s, %s) = %v, want %v", Name(tt.current), Name(tt.next), got, tt.want)
			}
		})
	}
}

func TestStateNamesRoundTrip(t *testing.T) {
	for v := range clusterpb.TaskState_name {
		s := clusterpb.TaskState(v)
		if s == clusterpb.TaskState_TASK_STATE_UNSPECIFIED {
			continue
		}
		if got, ok := Parse(Name(s)); !ok || got != s {
			t.Errorf("Parse(%q) = %v, %v, want %v", Name(s), got, ok, s)
		}
	}
	if _, ok := Parse("walking"); ok {
		t.Error("Parse accepted an unknown state")
	}
}

func TestWantedAndServing(t *testing.T) {
	tests := map[string]struct {
		desired, observed clusterpb.TaskState
		wanted, serving   bool
	}{
		"running":                         {Running, Running, true, true},
		"starting":                        {Running, Starting, true, false},
		"desired ready, observed ready":   {Ready, Ready, true, false},
		"draining":                        {Shutdown, Running, false, false},
		"failed":                          {Running, Failed, false, false},
		"desired ready, observed running": {Ready, Running, true, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			task := &clusterpb.Task{Desired: tt.desired, Status: &clusterpb.TaskStatus{State: tt.observed}}
			if Wanted(task) != tt.wanted || Serving(task) != tt.serving {
				t.Errorf("wanted %v serving %v, want %v %v", Wanted(task), Serving(task), tt.wanted, tt.serving)
			}
		})
	}
}

// TestReportable checks which task states a node may report. If a node could report any other state, even one added
// by a later version, the reported task would be replaced without backoff.
func TestReportable(t *testing.T) {
	for number := range clusterpb.TaskState_name {
		s := clusterpb.TaskState(number)
		want := s >= Assigned && s <= Rejected
		if got := Reportable(s); got != want {
			t.Errorf("%s: %t", Name(s), got)
		}
	}
	for _, unknown := range []clusterpb.TaskState{-1, 85, 135, 999} {
		if Reportable(unknown) {
			t.Errorf("Reportable(%d) = true for an unknown state", unknown)
		}
	}
}

// TestEndedByItself checks that the restart policy does not apply to a task stopped by a manager or
// lost with its node.
func TestEndedByItself(t *testing.T) {
	for number := range clusterpb.TaskState_name {
		s := clusterpb.TaskState(number)
		failure := slices.Contains([]clusterpb.TaskState{Failed, Rejected}, s)
		if byItself := failure || s == Complete; IsFailure(s) != failure || EndedByItself(s) != byItself {
			t.Errorf("%s: IsFailure = %t, EndedByItself = %t", Name(s), IsFailure(s), EndedByItself(s))
		}
	}
}

// TestNewestFirst checks that tasks with equal creation times have an arbitrary but deterministic
// order.
func TestNewestFirst(t *testing.T) {
	newTask := func(id string, second int64) *clusterpb.Task {
		return &clusterpb.Task{Id: id, CreatedAt: &timestamppb.Timestamp{Seconds: second}}
	}
	tasks := []*clusterpb.Task{newTask("a", 1), newTask("d", 2), newTask("b", 2), newTask("c", 3)}
	slices.SortFunc(tasks, NewestFirst)
	var order string
	for _, task := range tasks {
		order += task.GetId()
	}
	if order != "cbda" {
		t.Errorf("in the order %s, want cbda", order)
	}
}
