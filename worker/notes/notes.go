// Package notes reports node-local events to the leader, such as exec and cp in the node's tasks.
// Users never wait for the report, because a shell is needed most when the cluster has no leader.
package notes

import (
	"context"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
)

const (
	// maxQueued is how many notes (node-local events) can wait for a leader. Additional notes are dropped and counted.
	maxQueued = 1000
	// reportTimeout limits one attempt; maxDelay is the maximum backoff.
	reportTimeout = 5 * time.Second
	maxDelay      = 5 * time.Second
)

// Ask makes a call over a connection to any manager.
type Ask func(context.Context, func(context.Context, *grpc.ClientConn) error) error

// Recorder queues notes in memory until the leader has them.
type Recorder struct {
	report  func(context.Context, *eventspb.ReportEventsRequest) error
	log     *slog.Logger
	queue   chan *eventspb.Note
	dropped atomic.Uint32
}

// New returns a recorder that reports nothing until Run is called.
func New(send Ask, log *slog.Logger) *Recorder {
	report := func(ctx context.Context, r *eventspb.ReportEventsRequest) error {
		return send(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := eventspb.NewEventServiceClient(conn).ReportEvents(ctx, r)
			return err
		})
	}
	return &Recorder{report: report, log: log, queue: make(chan *eventspb.Note, maxQueued)}
}

// Record records an action on a task by the caller in ctx. It never blocks. The action and attributes are visible to
// all readers of events, so they must not contain credentials. The action must be [event.Reportable]. Record adds the
// attribute "at", because the event's own timestamp is the time at which the event reached the leader.
func (r *Recorder) Record(ctx context.Context, taskID, action string, attributes map[string]string) {
	n := &eventspb.Note{
		Type: event.Task, Id: taskID, Action: action, Origin: event.OriginOf(ctx),
		Attributes: map[string]string{"at": time.Now().UTC().Format(time.RFC3339)},
	}
	maps.Copy(n.Attributes, attributes)
	event.BoundNote(n)
	r.Add(n)
}

// Add queues a note that is within the limits of [event.BoundNote]. It never blocks.
func (r *Recorder) Add(n *eventspb.Note) {
	select {
	case r.queue <- n:
	default:
		r.dropped.Add(1)
	}
}

// Run reports notes in their order until ctx is done.
func (r *Recorder) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case first := <-r.queue:
			notes := []*eventspb.Note{first}
			for len(notes) < event.MaxNotes && len(r.queue) > 0 {
				notes = append(notes, <-r.queue)
			}
			r.deliver(ctx, &eventspb.ReportEventsRequest{Notes: notes, Dropped: r.dropped.Swap(0)})
		}
	}
}

// deliver retries until the leader accepts a report or rejects it as invalid. All attempts share
// one request ID, so the report is recorded once.
func (r *Recorder) deliver(ctx context.Context, report *eventspb.ReportEventsRequest) {
	ctx = call.WithRequestID(ctx, id.New())
	delays := wait.Jittered(500*time.Millisecond, maxDelay)
	_, err := wait.Retry(ctx, delays, 0, func() (none struct{}, err error) {
		attempt, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		if err = r.report(attempt, report); errdefs.IsInvalidArgument(err) {
			err = wait.Permanent(err)
		}
		return none, err
	})
	if err != nil {
		r.log.WarnContext(ctx, "events were not recorded", "count", len(report.GetNotes()), "err", err)
		r.dropped.Add(report.GetDropped() + uint32(len(report.GetNotes())))
	}
}
