package worker

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
)

// readAcrossRestarts reads a container's log. The log ends with each process, so a reader in follow mode resumes after
// each restart in place.
func (p *logPublisher) readAcrossRestarts(ctx context.Context, of containerLog, opts *logspb.LogOptions, emit func(*logspb.LogMessage) error) error {
	for next := time.Now(); ; {
		before, _ := p.statusOf(of)
		err := p.logs.Read(ctx, pod.ContainerID(of.taskID, of.name), opts, func(m *logspb.LogMessage) error {
			if at := m.GetAt().AsTime(); !at.Before(next) {
				next = at.Add(time.Nanosecond)
			}
			return emit(m)
		})
		if err != nil || !opts.GetFollow() || opts.GetOneProcess() || !p.awaitRestart(ctx, of, before.GetRestarts(), opts.GetUntil()) {
			return err
		}
		opts = proto.CloneOf(opts)
		opts.Tail = -1
		if next.After(opts.GetSince().AsTime()) {
			opts.Since = timestamppb.New(next)
		}
	}
}

// awaitRestart waits until a container has more than the given number of restarts. It returns false if the container
// ends for good instead, or after "until", which may be nil.
func (p *logPublisher) awaitRestart(ctx context.Context, of containerLog, restarts uint32, until *timestamppb.Timestamp) bool {
	for delays := wait.Exact(time.Millisecond, 250*time.Millisecond); ; {
		status, final := p.statusOf(of)
		if status.GetRestarts() > restarts {
			return true
		}
		if final || until != nil && time.Now().After(until.AsTime()) || !wait.Sleep(ctx, delays.Next()) {
			return false
		}
	}
}

// statusOf returns the status of a container, and whether the container has ended for good.
func (p *logPublisher) statusOf(of containerLog) (status *clusterpb.ContainerStatus, final bool) {
	t := p.tasks.snapshot(of.taskID)
	for i, c := range t.Task.GetSpec().GetContainers() {
		if c.GetName() == of.name {
			status = pod.StatusAt(t.Status, i)
			return status, pod.Ended(status) || lifecycle.Ended(t.Status.GetState())
		}
	}
	return nil, true
}
