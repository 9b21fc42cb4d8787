package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/logmerge"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/task"
)

const (
	// logWindow is how long a line is held in follow mode, to wait for earlier lines from other tasks
	// on this node.
	logWindow = 100 * time.Millisecond
)

var errNoLogs = errors.New("this node stores no logs")

// logPublisher serves the log subscriptions of the manager that the node has a session with.
type logPublisher struct {
	nodeID string
	logs   Logs // nil if the node stores no logs
	tasks  *tasks
	log    *slog.Logger

	mu      sync.Mutex
	session context.Context //nolint:containedctx // shared by many calls; done when the session ends; nil before the first session
	conn    grpc.ClientConnInterface
	subs    map[string]logSubscription // subscriptions of this session, by ID
	closed  bool
	wg      sync.WaitGroup
}

// logSubscription is a subscription that can be extended. Its streams end with ctx.
type logSubscription struct {
	ctx    context.Context //nolint:containedctx // a later message adds streams to it
	cancel context.CancelFunc
}

func newLogPublisher(cfg Config, tasks *tasks) *logPublisher {
	return &logPublisher{nodeID: cfg.NodeID, logs: cfg.Logs, tasks: tasks, log: cfg.Log}
}

// run ends all publishing when ctx is done.
func (p *logPublisher) run(ctx context.Context) error {
	<-ctx.Done()
	p.mu.Lock()
	p.closed = true
	p.cancelAll()
	p.mu.Unlock()
	p.wg.Wait()
	return nil
}

func (p *logPublisher) cancelAll() {
	for _, s := range p.subs {
		s.cancel()
	}
	p.subs = make(map[string]logSubscription)
}

// connected resets the publisher for a new session. The new manager has no record of earlier
// subscriptions.
func (p *logPublisher) connected(ctx context.Context, conn grpc.ClientConnInterface) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancelAll()
	p.session, p.conn = ctx, conn
}

// take starts, extends or ends a subscription. Each message that starts or extends a subscription opens one stream.
func (p *logPublisher) take(sub *dispatchpb.LogSubscription) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.session == nil {
		return
	}
	id := sub.GetId()
	s, known := p.subs[id]
	switch {
	case sub.GetClose() && known:
		s.cancel()
		delete(p.subs, id)
		return
	case sub.GetClose():
		return
	case !known:
		s.ctx, s.cancel = context.WithCancel(p.session)
		p.subs[id] = s
	}
	conn := p.conn
	p.wg.Go(func() {
		if err := p.publish(s.ctx, conn, sub); err != nil && s.ctx.Err() == nil {
			p.log.WarnContext(s.ctx, "publish logs", "subscription", id, "err", err)
		}
	})
}

// publish sends the logs of a subscription's tasks in one stream.
func (p *logPublisher) publish(ctx context.Context, conn grpc.ClientConnInterface, sub *dispatchpb.LogSubscription) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := logspb.NewLogsServiceClient(conn).PublishLogs(ctx)
	if err != nil {
		return fmt.Errorf("open stream: %w", err)
	}
	// Announce the stream to the manager even if there is nothing to read.
	if err := stream.Send(&logspb.PublishLogsRequest{SubscriptionId: sub.GetId()}); err != nil {
		return streamError(stream, err)
	}
	all := p.readAll(ctx, sub)
	defer func() { cancel(); all.readers.Wait() }()
	if err := all.sendMerged(ctx, func(req *logspb.PublishLogsRequest) error {
		req.SubscriptionId = sub.GetId()
		return stream.Send(req)
	}); err != nil {
		return streamError(stream, err)
	}
	if err := ctx.Err(); err != nil {
		return err // the readers were stopped; a clean close would claim that the logs are complete
	}
	_, err = stream.CloseAndRecv()
	return err
}

// taskLogs reads the logs of several tasks concurrently.
type taskLogs struct {
	merge     *logmerge.Merge
	failed    chan string // why a task's logs cannot be read
	searching wait.Signal // a reader has made progress without finding a line
	readers   sync.WaitGroup
}

// containerLog names the log of one container; the main one has no name.
type containerLog struct{ taskID, name string }

// loggedContainers returns the names of the containers to read logs from. If the parameter "only" is set, it selects a
// single container. In a pod that has ended, containers that never started are omitted, because a reader in follow mode
// would wait for them forever.
func loggedContainers(t task.Snapshot, only string) (names []string) {
	of := t.Task.GetSpec()
	over := pod.Several(of) && lifecycle.Ended(t.Status.GetState())
	for _, i := range pod.StartOrder(of) {
		if over && pod.StatusAt(t.Status, i).GetState() == pod.Waiting {
			continue
		}
		if c := pod.At(of, i); only == "" || only == pod.ContainerName(c) {
			names = append(names, c.GetName())
		}
	}
	return names
}

// readAll starts one reader for each selected container of a subscription's tasks, and returns without waiting. A
// reader runs until its log is read or ctx is done.
func (p *logPublisher) readAll(ctx context.Context, sub *dispatchpb.LogSubscription) *taskLogs {
	var wanted []containerLog
	for _, id := range sub.GetTaskIds() {
		for _, name := range loggedContainers(p.tasks.snapshot(id), sub.GetOptions().GetContainer()) {
			wanted = append(wanted, containerLog{id, name})
		}
	}
	r := &taskLogs{merge: logmerge.New(0), failed: make(chan string, len(wanted)), searching: wait.NewSignal()}
	if sub.GetOptions().GetFollow() {
		r.merge = logmerge.New(logWindow)
	}
	for _, of := range wanted {
		source := r.merge.Join()
		r.readers.Go(func() {
			// Close the source after sending the error, so that every error is queued by the time all sources have
			// ended.
			defer source.Close()
			if err := p.read(ctx, of, sub.GetOptions(), source, r.searching); err != nil && ctx.Err() == nil {
				r.failed <- fmt.Sprintf("task %s: %v", pod.ContainerID(of.taskID, of.name), err)
			}
		})
	}
	return r
}

// sendMerged sends lines in timestamp order until all are read or ctx is done.
func (r *taskLogs) sendMerged(ctx context.Context, send func(*logspb.PublishLogsRequest) error) error {
	for ctx.Err() == nil {
		done := r.merge.Done()
		for len(r.failed) > 0 {
			if err := send(&logspb.PublishLogsRequest{Err: <-r.failed}); err != nil {
				return err
			}
		}
		if done {
			return nil
		}
		lines, delay := r.merge.Take(time.Now())
		if len(lines) > 0 {
			if err := send(&logspb.PublishLogsRequest{Messages: lines}); err != nil {
				return err
			}
			continue
		}
		select {
		case <-r.searching:
			if err := send(&logspb.PublishLogsRequest{Searching: true}); err != nil {
				return err
			}
		case <-r.merge.Changed():
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	return nil
}

// streamError returns the actual reason why a stream ended. The error from Send only reports that it
// ended.
func streamError(stream logspb.LogsService_PublishLogsClient, err error) error {
	if _, closeErr := stream.CloseAndRecv(); closeErr != nil {
		return closeErr
	}
	return err
}

// read forwards one container's logs. It blocks if lines are read faster than they are sent.
func (p *logPublisher) read(ctx context.Context, of containerLog, opts *logspb.LogOptions, source *logmerge.Source, searching wait.Signal) error {
	if p.logs == nil {
		return errNoLogs
	}
	return p.readAcrossRestarts(ctx, of, opts, func(m *logspb.LogMessage) error {
		if len(m.GetData()) == 0 {
			source.Searching()
			searching.Notify()
			return ctx.Err()
		}
		m.NodeId, m.TaskId, m.Container = p.nodeID, of.taskID, of.name
		return source.Put(ctx, m)
	})
}
