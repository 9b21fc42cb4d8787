package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/internal/wait"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Wait follows a service until it has converged or its rollout has ended in another way. The Verdict of
// the report distinguishes these results; a failed rollout is not an error of Wait. The wait continues
// across leader changes. It fails with NotFound if the service is removed, with Unavailable if no
// manager responds for 30 s, and when ctx is done.
//
// progress, which may be nil, receives every report including the last. It is also called at least every 30 s. If
// progress returns an error, the wait ends.
func Wait(
	ctx context.Context, api controlpb.ServiceServiceClient, service string, goal converge.Goal,
	progress func(*controlpb.FollowServiceResponse, converge.Report) error,
) (converge.Report, error) {
	w := &waiter{api: api, service: service, tracker: converge.NewTracker(goal), progress: progress}
	delays := wait.Jittered(100*time.Millisecond, 2*time.Second)
	for lost := time.Now(); ; {
		seen, err := w.follow(ctx)
		if !errdefs.IsUnavailable(err) || ctx.Err() != nil || w.progressErr != nil {
			return w.report, err
		}
		if seen {
			lost = time.Now()
			delays.Reset()
		}
		if time.Since(lost) > retryLimit {
			return w.report, fmt.Errorf("no manager responded for %s; the service keeps converging in the background: %w", retryLimit, err)
		}
		wait.Sleep(ctx, delays.Next())
	}
}

// waiter holds the state that Wait carries from one stream to the next.
type waiter struct {
	api      controlpb.ServiceServiceClient
	service  string
	tracker  *converge.Tracker
	progress func(*controlpb.FollowServiceResponse, converge.Report) error

	report      converge.Report
	progressErr error // the callback's error; it ends the wait even if it is Unavailable
}

// follow reads one stream until there is a verdict (a nil error) or the stream breaks. It reports
// whether it received any view.
func (w *waiter) follow(ctx context.Context) (seen bool, err error) {
	// Do not give the stream ctx's deadline. gRPC would send the deadline to the server. The server might then end
	// the stream just before ctx is done, and the server's error would hide the real cause.
	streaming, cancel := context.WithCancel(context.WithoutCancel(ctx))
	updates := receiveViews(streaming, w.api, w.service)
	defer func() {
		cancel()
		for range updates { // drain the channel until the goroutine of receiveViews has exited
		}
	}()
	timer := time.NewTimer(retryLimit)
	defer timer.Stop()
	var view *controlpb.FollowServiceResponse
	for {
		select {
		case u := <-updates:
			if u.err != nil {
				return view != nil, u.err
			}
			view = u.view
		case <-timer.C:
		case <-ctx.Done():
			return view != nil, context.Cause(ctx)
		}
		if view == nil {
			return false, fmt.Errorf("a manager accepted the request but did not respond within %s: %w", retryLimit, errdefs.ErrUnavailable)
		}
		w.report = w.tracker.Look(view, time.Now())
		if w.progress != nil {
			w.progressErr = w.progress(view, w.report)
		}
		switch {
		case w.progressErr != nil:
			return true, w.progressErr
		case w.report.Verdict == converge.Removed:
			return true, fmt.Errorf("service %s was removed: %w", w.service, errdefs.ErrNotFound)
		case w.report.Verdict != converge.Waiting:
			return true, nil
		}
		timer.Reset(min(cmp.Or(max(w.report.Again, 0), retryLimit), retryLimit))
	}
}

// viewUpdate is one complete view, or the error that ended a stream.
type viewUpdate struct {
	view *controlpb.FollowServiceResponse
	err  error
}

// receiveViews opens a stream and forwards its views until ctx is done or the stream ends. If the
// stream ends, the last update carries an error. The channel is closed when the goroutine exits.
func receiveViews(ctx context.Context, api controlpb.ServiceServiceClient, service string) <-chan viewUpdate {
	updates := make(chan viewUpdate)
	send := func(u viewUpdate) bool {
		select {
		case updates <- u:
			return true
		case <-ctx.Done():
			return false
		}
	}
	go func() {
		defer close(updates)
		var views converge.Assembler
		stream, err := api.FollowService(ctx, &controlpb.FollowServiceRequest{Service: service})
		for err == nil {
			var response *controlpb.FollowServiceResponse
			if response, err = stream.Recv(); err != nil {
				break
			}
			if view := views.Add(response); view != nil && !send(viewUpdate{view: view}) {
				return
			}
		}
		if errors.Is(err, io.EOF) { // a manager closes the stream when it steps down
			err = errdefs.ErrUnavailable.WithMessage("the manager closed the stream")
		}
		send(viewUpdate{err: err})
	}()
	return updates
}
