package task

import (
	"errors"
	"fmt"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor"
)

func (a action) String() string {
	return [...]string{"rest", "note", "prepare", "start", "watch", "stop", "evict", "clean"}[a]
}

var (
	exit0    = exitError{}
	exit1    = exitError{executor.Exit{Code: 1}}
	exitOOM  = exitError{executor.Exit{Code: 137, OOMKilled: true}}
	errOther = errors.New("no such image")
)

func TestStep(t *testing.T) {
	type state = clusterpb.TaskState
	tests := map[string]struct {
		desired, observed state
		cause             error
		want              string
	}{
		"newly assigned":             {lifecycle.Running, lifecycle.Assigned, nil, "note accepted"},
		"accepted, desired ready":    {lifecycle.Ready, lifecycle.Accepted, nil, "note preparing"},
		"accepted, desired accepted": {lifecycle.Accepted, lifecycle.Accepted, nil, "rest accepted"},
		"preparing":                  {lifecycle.Ready, lifecycle.Preparing, nil, "prepare ready"},
		"ready, desired ready":       {lifecycle.Ready, lifecycle.Ready, nil, "rest ready"},
		"ready, desired running":     {lifecycle.Running, lifecycle.Ready, nil, "start starting"},
		"starting":                   {lifecycle.Running, lifecycle.Starting, nil, "watch running"},
		"running":                    {lifecycle.Running, lifecycle.Running, nil, "watch running"},
		"running, desired ready":     {lifecycle.Ready, lifecycle.Running, nil, "watch running"},

		"stop before accepted":    {lifecycle.Shutdown, lifecycle.Assigned, nil, "clean shutdown"},
		"stop while preparing":    {lifecycle.Remove, lifecycle.Preparing, errOther, "clean shutdown"},
		"stop at ready":           {lifecycle.Shutdown, lifecycle.Ready, nil, "clean shutdown"},
		"stop while starting":     {lifecycle.Shutdown, lifecycle.Starting, nil, "stop shutdown"},
		"stop while running":      {lifecycle.Shutdown, lifecycle.Running, nil, "stop shutdown"},
		"stop and unhealthy":      {lifecycle.Shutdown, lifecycle.Running, unhealthyError{}, "stop shutdown"},
		"stop after exit":         {lifecycle.Shutdown, lifecycle.Running, exit1, "clean shutdown"},
		"stop after failed start": {lifecycle.Shutdown, lifecycle.Ready, startError{errOther}, "clean shutdown"},

		"cannot be prepared":                 {lifecycle.Ready, lifecycle.Preparing, errOther, "clean rejected"},
		"cannot be started":                  {lifecycle.Running, lifecycle.Ready, startError{errOther}, "clean failed"},
		"exits with status 0":                {lifecycle.Running, lifecycle.Running, exit0, "clean complete"},
		"becomes unhealthy":                  {lifecycle.Running, lifecycle.Running, unhealthyError{}, "evict failed"},
		"exits with an error":                {lifecycle.Running, lifecycle.Running, exit1, "clean failed"},
		"exits with an error while starting": {lifecycle.Running, lifecycle.Starting, exit1, "clean failed"},
		"out of memory":                      {lifecycle.Running, lifecycle.Running, exitOOM, "clean failed"},
		"never became healthy":               {lifecycle.Running, lifecycle.Starting, unhealthyError{}, "evict failed"},
		"process is gone":                    {lifecycle.Running, lifecycle.Running, errGone, "clean failed"},

		"ended":                    {lifecycle.Running, lifecycle.Failed, exit1, "clean failed"},
		"complete, desired remove": {lifecycle.Remove, lifecycle.Complete, nil, "clean complete"},
		"orphaned":                 {lifecycle.Running, lifecycle.Orphaned, nil, "clean orphaned"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			act, next := step(tt.desired, tt.observed, tt.cause)
			if got := fmt.Sprint(act, " ", lifecycle.Name(next)); got != tt.want {
				t.Errorf("step(%s, %s, %v) = %s, want %s",
					lifecycle.Name(tt.desired), lifecycle.Name(tt.observed), tt.cause, got, tt.want)
			}
		})
	}
}

// TestStepAlwaysTerminates checks that for every state, desired state and cause, the transition table moves
// forward and never loops.
func TestStepAlwaysTerminates(t *testing.T) {
	causes := []error{nil, errOther, exit0, exit1, exitOOM, unhealthyError{}, startError{errOther}, errGone}
	for d := range clusterpb.TaskState_name {
		for o := range clusterpb.TaskState_name {
			for _, cause := range causes {
				desired, observed := clusterpb.TaskState(d), clusterpb.TaskState(o)
				act, next := step(desired, observed, cause)
				if next < observed {
					t.Errorf("step(%v, %v, %v) moves back to %v", desired, observed, cause, next)
				}
				if moves := act != rest && act != clean && act != watch; moves && next == observed {
					t.Errorf("step(%v, %v, %v) = %v stays at %v", desired, observed, cause, act, next)
				}
				if cause != nil && desired < lifecycle.Shutdown && !lifecycle.Ended(next) {
					t.Errorf("step(%v, %v, %v) = %v %v ignores the cause", desired, observed, cause, act, next)
				}
			}
		}
	}
}
