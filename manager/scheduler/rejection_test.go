package scheduler

import (
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestOneRejectionMovesTheNextTask(t *testing.T) {
	for ended, want := range map[clusterpb.TaskState]string{lifecycle.Rejected: "1@b", lifecycle.Failed: "1@a"} {
		w := controltest.New(t)
		addNodes(t, w, "a b")
		addTasks(t, w, "other", "9@b", nil)
		addTasks(t, w, "web", "1@a", nil)
		for task := range w.State.TasksOf("web") {
			w.Observe(task, ended)
		}
		addTasks(t, w, "web", "1", nil)
		w.Turn(Controller())
		if got := placement(w, "web"); got != want {
			t.Errorf("after %s: placed %s, want %s", ended, got, want)
		}
	}
}
