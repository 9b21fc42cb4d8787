package progress

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/task/servicetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestFollowEndsIfTasksCannotStart(t *testing.T) {
	const rejected = "1:rejected@1. 1:rejected@1. 1:rejected@1."
	for name, tt := range map[string]struct {
		before, tasks string
		nodes         string // one letter per task; the default is the same node
		ran, want     bool
	}{
		"three rejections":         {tasks: rejected + " 1:pending@1", want: true},
		"no such executable":       {tasks: "1:failed@1. 1:failed@1. 1:failed@1.", want: true},
		"two rejections":           {tasks: "1:rejected@1. 1:rejected@1. 1:pending@1"},
		"the process exits":        {tasks: "1:failed@1. 1:failed@1. 1:failed@1. 1:pending@1", ran: true},
		"the next task starts":     {tasks: rejected + " 1:starting@1"},
		"different slots":          {tasks: "1:rejected@1. 2:rejected@1. 3:rejected@1. 1:pending@1"},
		"other nodes may succeed":  {tasks: rejected + " 1:pending@1", nodes: "abcd"},
		"all nodes have failed":    {tasks: rejected + " 1:pending@1", nodes: "abab", want: true},
		"failures before the wait": {before: rejected + " 1:pending@1", tasks: rejected + " 1:preparing@1"},
		"new failure in the wait":  {before: rejected + " 1:pending@1", tasks: rejected + " 1:rejected@1. 1:pending@1", want: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			svc, tasks := servicetest.Service(1, 1, none), servicetest.ParseTasks(t, tt.tasks+" 2:pending@1")
			svc.Spec.GetReplicated().Replicas = 2
			for i, node := range tt.nodes {
				tasks[i].NodeId = string(node)
			}
			for _, task := range tasks {
				if tt.ran {
					task.Status.Containers = []*clusterpb.ContainerStatus{{StartedAt: task.GetCreatedAt()}}
				}
			}
			var s waitFixture
			err := s.follow(t.Context(), Options{Quiet: true, Timeout: time.Hour}, []step{
				{svc: svc, tasks: servicetest.ParseTasks(t, tt.before)}, {after: time.Second, svc: svc, tasks: tasks},
			})
			if errors.Is(err, ErrCannotStart) != tt.want || tt.want && (command.ExitStatus(err) != command.ExitTimeout || !strings.Contains(err.Error(), "exit 1")) {
				t.Errorf("%s: after %s: %v", name, s.took, err)
			}
		})
	}
}

func TestQuietWaitShowsTheCauseWhenInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(time.Second, cancel).Stop()
		var s waitFixture
		err := s.follow(ctx, Options{Quiet: true}, []step{{svc: servicetest.Service(1, 1, none), tasks: servicetest.ParseTasks(t, "1:rejected@1. 1:pending@1")}})
		if command.ExitStatus(err) != command.ExitInterrupted || !strings.Contains(s.err.String(), "previous task failed: exit 1") {
			t.Errorf("got %v, %q", err, s.err.String())
		}
	})
}

func TestFailedStartsInPlaceEndTheWait(t *testing.T) {
	for _, tt := range []struct {
		before, after uint32
		ran, ends     bool
	}{{1, 2, false, false}, {1, 3, false, true}, {5, 5, false, false}, {5, 6, false, true}, {1, 9, true, false}} {
		tasks := servicetest.ParseTasks(t, "1:starting@1")
		f := follower{seen: servicetest.Routed(servicetest.Service(1, 1, clusterpb.UpdateStatus_STATE_UNSPECIFIED), tasks)}
		var err error
		for _, n := range []uint32{tt.before, tt.after} {
			tasks[0].Status, tasks[0].CrashStreak = servicetest.Crashed(lifecycle.Starting, n), n
			if !tt.ran {
				tasks[0].Status.Containers[0].LastExit.StartedAt = nil
			}
			err = f.checkStarts()
		}
		if errors.Is(err, ErrCannotStart) != tt.ends {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
