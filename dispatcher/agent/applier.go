package agent

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// maxQueuedAssignments is the maximum number of assignments queued for a handler. If a node falls further
// behind, it is better for the manager to resend the full set.
const maxQueuedAssignments = 16

// applier passes assignments to the handler in order, from its own goroutine, which outlives
// sessions. A handler that blocks on disk I/O must not keep the node from sending heartbeats or
// from finding the next leader.
type applier struct {
	handler Handler
	work    chan applyRequest
}

// applyRequest holds assignments and the channel for the handler's error.
type applyRequest struct {
	assignments *dispatchpb.Assignments // if nil, the request only probes whether the applier is idle
	failed      chan<- error
	over        <-chan struct{} // closed when the session ends; the next session resends everything
}

func newApplier(h Handler) *applier { return &applier{handler: h, work: make(chan applyRequest)} }

// run applies assignments until ctx is done.
func (t *applier) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case w := <-t.work:
			t.take(w)
		}
	}
}

func (t *applier) take(w applyRequest) {
	select {
	case <-w.over:
		return
	default:
	}
	if w.assignments == nil {
		return
	}
	if err := t.handler.Assignments(w.assignments); err != nil {
		w.failed <- err
	}
}

// backlog is one session's queue of assignments for the applier.
type backlog struct {
	applier *applier
	queue   []*dispatchpb.Assignments
	overrun bool       // the queue overflowed and was discarded
	failed  chan error // buffered, so that the applier never blocks on an error
	over    chan struct{}
}

func newBacklog(t *applier) *backlog {
	return &backlog{applier: t, failed: make(chan error, maxQueuedAssignments+1), over: make(chan struct{})}
}

func (b *backlog) put(a *dispatchpb.Assignments) {
	if b.overrun = b.overrun || len(b.queue) >= maxQueuedAssignments; b.overrun {
		b.queue = nil
		return
	}
	b.queue = append(b.queue, a)
}

// next returns the next item and the channel to send it on. The channel is nil if there is no item.
func (b *backlog) next() (work chan<- applyRequest, w applyRequest) {
	w = applyRequest{failed: b.failed, over: b.over}
	if len(b.queue) > 0 {
		w.assignments = b.queue[0]
	} else if !b.overrun {
		return nil, w
	}
	return b.applier.work, w
}

// shift records that the item returned by next was sent.
func (b *backlog) shift() error {
	if b.overrun {
		return fmt.Errorf("this node fell behind on its assignments and needs a full resync: %w", errdefs.ErrUnavailable)
	}
	b.queue = b.queue[1:]
	return nil
}
