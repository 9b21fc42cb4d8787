package engine

import (
	"testing"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestTaskFollowsTheContainersState(t *testing.T) {
	run(t, func(r *rig) {
		id := r.create("job")
		check := func(c *standalonepb.Container, want clusterpb.TaskState) {
			r.Helper()
			if got := Task(c).GetStatus().GetState(); got != want {
				r.Errorf("the task is %v, want %v", got, want)
			}
		}
		check(r.expect(id, created, 0), lifecycle.Ready)
		for code, want := range map[int32]clusterpb.TaskState{0: lifecycle.Complete, 1: lifecycle.Failed} {
			r.must(r.start(id))
			check(r.expect(id, running, 0), lifecycle.Running)
			r.exit(id, code)
			check(r.expect(id, exited, code), want)
		}
	})
}

func TestRuntimeReceivesTheNamespaceModes(t *testing.T) {
	run(t, func(r *rig) {
		for _, tt := range []struct{ spec, want string }{
			{`task{shm_bytes:4096}`, `shm_bytes:4096`},
			{`task{shm_bytes:4096 ipc:NAMESPACE_MODE_HOST}`, `ipc:NAMESPACE_MODE_HOST`},
			{`network_mode:NETWORK_MODE_HOST`, `networks{network:"host"}`},
			{`network_mode:NETWORK_MODE_NONE`, `networks{network:"none"}`},
		} {
			id, want := r.started("", r.spec(tt.spec)), new(clusterpb.TaskSpec)
			r.merge(want, tt.want)
			got := r.runs[id].Task.GetSpec()
			if !proto.Equal(&clusterpb.TaskSpec{ShmBytes: got.GetShmBytes(), Ipc: got.GetIpc(), Networks: got.GetNetworks()}, want) {
				r.Errorf("%s: got %v, want %v", tt.spec, got, want)
			}
		}
	})
}
