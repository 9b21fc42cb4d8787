package servicetest

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Crashed returns the status of a task whose only container has exited for the nth time, with status 3 after a minute,
// and waits for its restart in place. The node's clock is decades behind.
func Crashed(state clusterpb.TaskState, n uint32) *clusterpb.TaskStatus {
	return &clusterpb.TaskStatus{State: state, Unready: state == lifecycle.Running, Containers: []*clusterpb.ContainerStatus{{
		Restarts: n - 1, RestartAt: &timestamppb.Timestamp{Seconds: 65},
		LastExit: &clusterpb.ContainerExit{ExitCode: 3, Err: "exit status 3", StartedAt: &timestamppb.Timestamp{}, FinishedAt: &timestamppb.Timestamp{Seconds: 60}},
	}}}
}

// Restarted returns the status that follows [Crashed] once the task serves again.
func Restarted(n uint32) *clusterpb.TaskStatus {
	c := pod.MainStatus(Crashed(lifecycle.Running, n))
	return &clusterpb.TaskStatus{State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{
		{State: pod.Running, Restarts: n, StartedAt: c.GetRestartAt(), LastExit: c.GetLastExit()},
	}}
}
