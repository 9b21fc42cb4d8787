package why

import (
	"slices"
	"strings"

	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// findTask is [lookup.Task] that also takes SERVICE.SLOT for the newest task of a slot.
func findTask(st *state.State, name string) (*clusterpb.Task, error) {
	service, _, _ := strings.Cut(name, ".")
	if svc, ok := st.ServiceByName(service); ok {
		tasks := slices.DeleteFunc(slices.Collect(st.TasksOf(svc.GetId())), func(t *clusterpb.Task) bool { return pod.ShortName(t) != name })
		if len(tasks) > 0 {
			return slices.MinFunc(tasks, lifecycle.NewestFirst), nil
		}
	}
	return lookup.Task(st, name)
}
