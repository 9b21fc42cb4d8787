package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

const (
	// logsRetryLimit is how long FollowLogs retries while no manager is reachable.
	logsRetryLimit = 30 * time.Second
	// logsIdleTimeout is the idle timeout of a log stream. Managers send a message every second.
	logsIdleTimeout = 10 * time.Second
	// lookupTimeout limits the lookups of RemovedTasksWarning.
	lookupTimeout = 5 * time.Second
)

// errIdle is the cancellation cause of a stream that exceeded logsIdleTimeout.
var errIdle = errors.New("no data received from the managers for " + logsIdleTimeout.String())

// TaskLookup reads a task by its ID.
type TaskLookup func(ctx context.Context, id string) (*clusterpb.Task, error)

// FollowLogs streams the logs that request selects and calls the "each" callback for every response. It returns
// when the logs end, ctx is done or the callback fails. With the Follow option, a broken stream resumes on another
// manager, after the last message received. A gap is reported as a response that contains only a warning.
//
// The lookup function is used to detect tasks that were removed during an interruption. The "interrupted" callback
// is called whenever the stream breaks. After a break, the next message never continues a partial line. Both
// functions may be nil.
func FollowLogs(
	ctx context.Context, api controlpb.LogServiceClient, request *controlpb.SubscribeLogsRequest, lookup TaskLookup,
	each func(*controlpb.SubscribeLogsResponse) error, interrupted func(error),
) error {
	var eachErr error // the callback's error; it ends FollowLogs even if it is Unavailable
	r := &logReader{api: api, request: proto.CloneOf(request), lookup: lookup, each: func(response *controlpb.SubscribeLogsResponse) error {
		eachErr = each(response)
		return eachErr
	}}
	for lost := time.Now(); ; {
		last, responses := r.last, r.responses
		err := r.read(ctx)
		if !errdefs.IsUnavailable(err) || !request.GetOptions().GetFollow() || eachErr != nil {
			return err
		}
		if interrupted != nil {
			interrupted(err)
		}
		if r.responses > responses {
			lost = time.Now()
		}
		if r.last.After(last) && !resumeAfter(r.request.GetOptions(), r.last) {
			return nil
		}
		if time.Since(lost) > logsRetryLimit {
			return fmt.Errorf("no manager responded for %s: %w", logsRetryLimit, err)
		}
		if errors.Is(err, errIdle) {
			if err := r.warn(errIdle.Error() + ", retrying"); err != nil {
				return err
			}
		}
		if !wait.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// resumeAfter updates o to request only lines newer than the given time. It returns false if the
// requested time range is already complete.
func resumeAfter(o *logspb.LogOptions, last time.Time) bool {
	since := last.Add(1)
	o.Since, o.Tail = timestamppb.New(since), -1
	return o.GetUntil() == nil || !since.After(o.GetUntil().AsTime())
}

// logReader holds the state that FollowLogs carries from one stream to the next.
type logReader struct {
	api     controlpb.LogServiceClient
	request *controlpb.SubscribeLogsRequest
	lookup  TaskLookup
	each    func(*controlpb.SubscribeLogsResponse) error

	responses int       // the number received, including keep-alives
	last      time.Time // timestamp of the newest message
	active    []string  // the tasks that may still produce logs, as last reported
}

// read reads one stream to its end. It returns Unavailable if the stream goes idle.
func (r *logReader) read(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(logsIdleTimeout, func() { cancel(errIdle) })
	defer idle.Stop()
	stream, err := r.api.SubscribeLogs(ctx, r.request)
	for first := true; err == nil; first = false {
		var response *controlpb.SubscribeLogsResponse
		idle.Reset(logsIdleTimeout)
		if response, err = stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		}
		idle.Stop() // the callback may block, for example on a pager
		if err == nil && first && r.lookup != nil {
			err = r.warn(RemovedTasksWarning(ctx, r.lookup, r.active))
		}
		if err == nil {
			r.record(response)
			err = r.each(response)
		}
	}
	if errors.Is(context.Cause(ctx), errIdle) {
		return fmt.Errorf("%w: %w", errIdle, errdefs.ErrUnavailable)
	}
	return err
}

func (r *logReader) record(response *controlpb.SubscribeLogsResponse) {
	r.responses++
	if response.GetPrinting() != nil {
		r.active = response.GetPrinting().GetTaskIds()
	}
	for _, m := range response.GetMessages() {
		if at := m.GetAt().AsTime(); at.After(r.last) {
			r.last = at
		}
	}
}

func (r *logReader) warn(text string) error {
	if text == "" {
		return nil
	}
	return r.each(&controlpb.SubscribeLogsResponse{Warning: text})
}

// RemovedTasksWarning returns a warning about tasks that no longer exist, because their last log lines may not have
// arrived. It returns "" if all the tasks still exist.
func RemovedTasksWarning(ctx context.Context, lookup TaskLookup, tasks []string) string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var removed []string
	for _, id := range tasks {
		if _, err := lookup(ctx, id); errdefs.IsNotFound(err) {
			removed = append(removed, id)
		}
	}
	if len(removed) == 0 {
		return ""
	}
	return "the last log lines may be missing for tasks that were removed while no manager was reachable: " + strings.Join(removed, ", ")
}
