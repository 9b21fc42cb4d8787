package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// withRemovedSecret returns a state in which service s1 has moved from the removed secret f1 to f2. Task t1 still uses f1.
func withRemovedSecret(t *testing.T) *state.State {
	t.Helper()
	s := storetest.State(t, secret("f1", "old", "one"), secret("f2", "new", "two"), serviceWithSecrets("s1", "web", 0, "old"))
	if _, err := storetest.TryAt(s, s.Time, state.RetireFile("f1")); !errdefs.IsFailedPrecondition(err) {
		t.Fatalf("removing the secret of the current spec: %v", err)
	}
	web, _ := s.Service("s1")
	return storetest.Apply(t, s, state.CreateTask(&clusterpb.Task{Id: "t1", ServiceId: "s1", Files: web.GetFiles()}),
		serviceWithSecrets("s1", "web", web.GetVersion(), "new"), state.RetireFile("f1"))
}

func TestRemovedSecretIsHidden(t *testing.T) {
	s := withRemovedSecret(t)
	_, byID := s.File("f1")
	_, byName := s.FileByName(file.Secret, "old")
	if n := len(slices.Collect(s.Files(file.Secret))); byID || byName || n != 1 {
		t.Errorf("found by ID: %t, by name: %t, %d secrets are listed", byID, byName, n)
	}
	if _, err := storetest.TryAt(s, s.Time, serviceWithSecrets("s2", "db", 0, "old")); !errdefs.IsNotFound(err) {
		t.Errorf("a new service with the removed secret: %v", err)
	}
	if _, err := storetest.TryAt(s, s.Time, state.DeleteFile("f1")); !errdefs.IsNotFound(err) {
		t.Errorf("a second removal: %v", err)
	}
}

// TestRollbackRestoresRemovedSecret checks that neither a rollback nor a later write switches to a new secret of the name.
func TestRollbackRestoresRemovedSecret(t *testing.T) {
	s := storetest.Apply(t, withRemovedSecret(t), secret("f3", "old", "three"))
	web, _ := s.Service("s1")
	s = storetest.Apply(t, s, state.RollBack("s1", web.GetSpecVersion(), web.GetUpdate(), web.GetHistory()[0]))
	web, _ = s.Service("s1")
	s = storetest.Apply(t, s, serviceWithSecrets("s1", "web", web.GetVersion(), "old", "new"))
	if web, _ = s.Service("s1"); !file.Has(web.GetFiles(), "f1", 1) {
		t.Errorf("web has %v, want the removed secret", web.GetFiles())
	}
}

// TestRemovedSecretGoesWithItsLastUser ends the task and the history in either order.
func TestRemovedSecretGoesWithItsLastUser(t *testing.T) {
	endTask := func(s *state.State) *state.State {
		return storetest.Apply(t, s, state.ObserveTask("t1", &clusterpb.TaskStatus{State: lifecycle.Failed}))
	}
	removeService := func(s *state.State) *state.State { return storetest.Apply(t, s, state.DeleteService("s1")) }
	fillHistory := func(s *state.State) *state.State {
		for i := range rollout.MaxHistory {
			web, _ := s.Service("s1")
			s = storetest.Apply(t, s, state.SetUpdateStatus(web, &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_COMPLETED}))
			update := serviceWithSecrets("s1", "web", web.GetVersion(), "new")
			update.GetPutService().GetSpec().GetTask().GetContainers()[0].Image = fmt.Sprint("app:", i)
			s = storetest.Apply(t, s, update)
		}
		return s
	}
	for name, steps := range map[string][]func(*state.State) *state.State{
		"task, then service": {endTask, removeService},
		"service, then task": {removeService, endTask},
		"task, then history": {endTask, fillHistory},
		"history, then task": {fillHistory, endTask},
	} {
		s := withRemovedSecret(t)
		for i, step := range steps {
			s = step(s)
			isLast := i == len(steps)-1
			unused := len(slices.Collect(state.UnusedRemovedFiles(s))) == 1
			s = storetest.Apply(t, s, state.RetireFile("f1"))
			if _, kept := s.FileContent("f1", 1); unused != isLast || kept == isLast || state.HasRemovedFiles(s) == isLast {
				t.Errorf("%s, step %d: unused = %t, content is kept = %t", name, i+1, unused, kept)
			}
		}
	}
}

// TestTasksGetLabelsOfRemovedService includes a task that is created just after the removal.
func TestTasksGetLabelsOfRemovedService(t *testing.T) {
	for stateFormat, want := range map[uint32]string{format.Sixth: "", format.Seventh: "a"} {
		web := serviceAt("s1", "web", 0)
		web.GetPutService().GetSpec().Labels = map[string]string{"team": "a"}
		s := storetest.State(t, append(threeNodes(stateFormat), web, state.CreateTask(&clusterpb.Task{Id: "t1", ServiceId: "s1"}))...)
		s = storetest.Apply(t, s, state.DeleteService("s1"), state.CreateTask(&clusterpb.Task{Id: "t2", ServiceId: "s1"}))
		for _, id := range []string{"t1", "t2"} {
			if task, _ := s.Task(id); task.GetRemovedService().GetLabels()["team"] != want {
				t.Errorf("in format %d, task %s has %v, want the team %q", stateFormat, id, task.GetRemovedService(), want)
			}
		}
	}
}
