package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/wait"
	eventspb "github.com/muster/muster/proto/events/v1"
)

const (
	// eventsNoticeDelay is how long an interruption goes unreported. An election finishes within that time.
	eventsNoticeDelay = 3 * time.Second
	// eventsRetryLimit limits the wait for a leader. It does not apply to an open-ended stream that
	// has already started.
	eventsRetryLimit = 30 * time.Second
)

// FollowEvents streams the events that request selects and calls the "each" callback for every response. It returns
// when the stream is complete, ctx is done or the callback fails. A broken stream is resumed at its cursor, so no
// event is skipped or repeated. The "interrupted" callback, which may be nil, is called once per interruption that
// lasts longer than an election.
func FollowEvents(
	ctx context.Context, api eventspb.EventServiceClient, request *eventspb.WatchEventsRequest,
	each func(*eventspb.WatchEventsResponse) error, interrupted func(error),
) error {
	f := &eventReader{api: api, request: proto.CloneOf(request), each: each}
	delays := wait.Jittered(100*time.Millisecond, 2*time.Second)
	brokenAt, notified, endless := time.Now(), false, false
	for {
		responded, broken, err := f.read(ctx)
		if !broken {
			return err
		}
		if responded {
			brokenAt, notified, endless = time.Now(), false, request.GetUntil() == nil && !request.GetNoFollow()
			delays.Reset()
		}
		if !endless && time.Since(brokenAt) >= eventsRetryLimit {
			return fmt.Errorf("no manager was available within %s: %w", eventsRetryLimit, err)
		}
		if !notified && interrupted != nil && time.Since(brokenAt) >= eventsNoticeDelay {
			notified = true
			interrupted(err)
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return ctx.Err()
		}
	}
}

type eventReader struct {
	api     eventspb.EventServiceClient
	request *eventspb.WatchEventsRequest // selects the events that have not been received yet
	each    func(*eventspb.WatchEventsResponse) error
}

// read reads one stream to its end. If broken is true, the stream broke and can be resumed.
func (f *eventReader) read(ctx context.Context) (responded, broken bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := f.api.WatchEvents(ctx, proto.CloneOf(f.request))
	for err == nil {
		var r *eventspb.WatchEventsResponse
		if r, err = stream.Recv(); err != nil {
			break
		}
		responded, f.request.After, f.request.Tail = true, r.GetCursor(), 0
		if err := f.each(r); err != nil {
			return true, false, err
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return responded, false, nil
	case ctx.Err() != nil:
		return responded, false, ctx.Err()
	}
	return responded, errdefs.IsUnavailable(err) || errdefs.IsCanceled(err), err
}
