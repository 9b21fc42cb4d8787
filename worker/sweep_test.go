package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/task"
)

// leftovers is a runtime with containers of tasks.
type leftovers struct {
	executor.Executor
	ids     []string
	list    func() error            // called before each List
	remove  func(task string) error // called before each Remove
	removed []string
}

func (l *leftovers) List(context.Context) (found []executor.Found, err error) {
	if l.list != nil {
		if err := l.list(); err != nil {
			return nil, err
		}
	}
	for _, id := range l.ids {
		found = append(found, executor.Found{TaskID: id})
	}
	return found, nil
}

func (l *leftovers) Remove(_ context.Context, id string) error {
	if l.remove != nil {
		if err := l.remove(id); err != nil {
			return err
		}
	}
	l.removed = append(l.removed, id)
	return nil
}

// newTestSweeper returns the sweeper of a node that has the given tasks.
func newTestSweeper(l *leftovers, ids ...string) *sweeper {
	log := slog.New(slog.DiscardHandler)
	known := &tasks{cfg: task.Config{Log: log}, byID: make(map[string]*task.Controller)}
	for _, id := range ids {
		known.add(&dispatchpb.TaskAssignment{Task: &clusterpb.Task{Id: id}}, nil)
	}
	return &sweeper{tasks: known, executor: l, log: log, due: wait.NewSignal()}
}

func TestSweepRemovesUnknownContainers(t *testing.T) {
	away := errors.New("the runtime restarts")
	tests := map[string]struct {
		leftovers
		come    string // assigned during the List call
		removed string
		err     error
	}{
		"all tasks known":                  {leftovers: leftovers{ids: []string{"a", "b"}}},
		"one unknown task":                 {leftovers: leftovers{ids: []string{"a", "x", "b"}}, removed: "x"},
		"task assigned during the listing": {leftovers: leftovers{ids: []string{"c", "x"}}, come: "c", removed: "x"},
		"container already removed": {
			leftovers: leftovers{ids: []string{"x", "y"}, remove: func(id string) error {
				if id == "x" {
					return fmt.Errorf("no container of it: %w", errdefs.ErrNotFound)
				}
				return nil
			}}, removed: "y",
		},
		"removal fails": {leftovers: leftovers{ids: []string{"x"}, remove: func(string) error { return away }}, err: away},
		"listing fails": {leftovers: leftovers{ids: []string{"x"}, list: func() error { return away }}, err: away},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := newTestSweeper(&tt.leftovers, "a", "b")
			if tt.come != "" {
				tt.list = func() error {
					s.tasks.add(&dispatchpb.TaskAssignment{Task: &clusterpb.Task{Id: tt.come}}, nil)
					return nil
				}
			}
			if err := s.sweep(t.Context()); !errors.Is(err, tt.err) {
				t.Errorf("error %v, want %v", err, tt.err)
			}
			if got := strings.Join(tt.leftovers.removed, " "); got != tt.removed {
				t.Errorf("removed %q, want %q", got, tt.removed)
			}
		})
	}
}

// Nothing is swept before the managers have sent a full set of assignments. A failed sweep is
// retried without another message from them.
func TestSweepIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		l := &leftovers{ids: []string{"x"}, list: func() error {
			if tries++; tries < 4 {
				return errors.New("the runtime restarts")
			}
			return nil
		}}
		s := newTestSweeper(l)
		background(t, s.run)
		time.Sleep(time.Hour)
		synctest.Wait()
		if tries > 0 {
			t.Errorf("swept %d times before the first message from a manager", tries)
		}
		s.due.Notify()
		time.Sleep(time.Minute)
		synctest.Wait()
		if tries != 4 || !slices.Equal(l.removed, []string{"x"}) {
			t.Errorf("after %d tries removed %v", tries, l.removed)
		}
	})
}

func TestInitialStatusIsMostAdvanced(t *testing.T) {
	status := func(s clusterpb.TaskState, msg string) *clusterpb.TaskStatus {
		return &clusterpb.TaskStatus{State: s, Message: msg}
	}
	tests := map[string]struct {
		managers, own *clusterpb.TaskStatus
		state         clusterpb.TaskState
		message       string
	}{
		"no status":                     {nil, nil, lifecycle.Assigned, ""},
		"only the managers' status":     {status(lifecycle.Assigned, "theirs"), nil, lifecycle.Assigned, "theirs"},
		"local status is more advanced": {status(lifecycle.Assigned, "theirs"), status(lifecycle.Running, "own"), lifecycle.Running, "own"},
		"only a local status":           {nil, status(lifecycle.Preparing, "own"), lifecycle.Preparing, "own"},
		"local status wins a tie":       {status(lifecycle.Running, "theirs"), status(lifecycle.Running, "own"), lifecycle.Running, "own"},
		"orphaned by the managers":      {status(lifecycle.Orphaned, "theirs"), status(lifecycle.Running, "own"), lifecycle.Orphaned, "theirs"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got := initialStatus(&clusterpb.Task{Status: tt.managers}, tt.own)
			if got.GetState() != tt.state || got.GetMessage() != tt.message {
				t.Errorf("%v, want %s %q", got, tt.state, tt.message)
			}
		})
	}
}

// A manager has already replaced an orphaned task, so the node must stop it regardless of its
// desired state.
func TestOrphanIsOrderedToStop(t *testing.T) {
	tests := map[string]struct{ observed, desired, want clusterpb.TaskState }{
		"running":                              {lifecycle.Running, lifecycle.Running, lifecycle.Running},
		"failed":                               {lifecycle.Failed, lifecycle.Running, lifecycle.Running},
		"orphaned":                             {lifecycle.Orphaned, lifecycle.Running, lifecycle.Shutdown},
		"orphaned with desired state shutdown": {lifecycle.Orphaned, lifecycle.Shutdown, lifecycle.Shutdown},
		"orphaned with desired state remove":   {lifecycle.Orphaned, lifecycle.Remove, lifecycle.Remove},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			a := &dispatchpb.TaskAssignment{Task: &clusterpb.Task{Desired: tt.desired, Status: &clusterpb.TaskStatus{State: tt.observed}}}
			if got := effectiveAssignment(a).GetTask().GetDesired(); got != tt.want {
				t.Errorf("ordered %s, want %s", got, tt.want)
			}
			if a.GetTask().GetDesired() != tt.desired {
				t.Error("the manager's assignment was modified")
			}
		})
	}
}
