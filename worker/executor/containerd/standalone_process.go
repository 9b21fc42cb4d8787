package containerd

import (
	"context"
	"fmt"
	"syscall"

	"github.com/containerd/containerd/api/events"
	"github.com/containerd/containerd/api/services/tasks/v1"
	taskpb "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/typeurl/v2"

	"github.com/muster/muster/internal/host/cgroup"
)

// Process is the state of a standalone container's process.
type Process int

// The states of a process. The zero value means that there is none.
const (
	ProcessLoaded Process = iota + 1 // paused before its first instruction
	ProcessRunning
	ProcessPaused
	ProcessExited
)

// Processes returns the state of the given containers' processes, including the processes that containerd lost.
func (s *Standalone) Processes(ctx context.Context, ids []string) (map[string]Process, error) {
	ctx = s.x.inNamespace(ctx)
	var resp *tasks.ListTasksResponse
	err := withRetry(ctx, func() (err error) {
		resp, err = s.x.tasks().List(ctx, &tasks.ListTasksRequest{})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	found := make(map[string]Process)
	for _, p := range resp.GetTasks() {
		switch p.GetStatus() {
		case taskpb.Status_CREATED:
			found[p.GetID()] = ProcessLoaded
		case taskpb.Status_PAUSED, taskpb.Status_PAUSING:
			found[p.GetID()] = ProcessPaused
		case taskpb.Status_STOPPED:
			found[p.GetID()] = ProcessExited
		default:
			found[p.GetID()] = ProcessRunning
		}
	}
	for _, id := range ids {
		if found[id] == 0 && s.x.orphanPid(id) != 0 {
			found[id] = ProcessRunning
		}
	}
	return found, nil
}

// Kill sends a signal to a container's process. A missing process is not an error.
func (s *Standalone) Kill(ctx context.Context, id string, sig syscall.Signal) error {
	return s.x.kill(s.x.inNamespace(ctx), id, sig)
}

// WatchOOM calls each with the ID of every container that runs out of memory, whether or not a process is killed. It
// returns when ctx is done or the connection to containerd is lost. Events are not replayed.
func (s *Standalone) WatchOOM(ctx context.Context, each func(id string)) error {
	ctx, cancel := context.WithCancel(s.x.inNamespace(ctx))
	defer cancel()
	envelopes, failed := s.x.cfg.Client.Subscribe(ctx, fmt.Sprintf("topic==%q,namespace==%q", "/tasks/oom", s.x.cfg.Namespace))
	for {
		select {
		case err := <-failed:
			return err
		case envelope := <-envelopes:
			var oom events.TaskOOM
			if err := typeurl.UnmarshalTo(envelope.Event, &oom); err != nil {
				return fmt.Errorf("decode an event: %w", err)
			}
			// With cgroup v1, the parent's limit sends an event to every container. Wait reports the one that is killed.
			id := oom.GetContainerID()
			if s.x.host.Unified || !cgroup.KilledByNode(s.x.host.cgroups, s.x.currentParent(id).Outer(id)) {
				each(id)
			}
		}
	}
}
