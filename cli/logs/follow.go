package logs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/logprint"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

const (
	// logsRetry limits how long following continues without a manager.
	logsRetry = 30 * time.Second
	// logsSilence is the idle timeout of a log stream. Managers send a message every second.
	logsSilence = 10 * time.Second
)

// errSilent is the cause when an idle stream is abandoned.
var errSilent = errors.New("the managers have sent nothing for " + logsSilence.String())

// Copy prints the logs. When following, it resumes at another manager from the point where a lost
// manager stopped.
func Copy(ctx context.Context, client controlpb.LogServiceClient, printer *logprint.Printer, request *controlpb.SubscribeLogsRequest) error {
	var printing []string // before the last manager was lost
	for lost := time.Now(); ; {
		last := printer.Last
		err := copyStream(ctx, client, printer, request, printing)
		printing = printer.Printing
		if !errdefs.IsUnavailable(err) || !request.GetOptions().GetFollow() {
			return err
		}
		if printer.Last.After(last) {
			lost = time.Now()
			if !goOn(request.GetOptions(), printer.Last) {
				return nil
			}
		}
		if time.Since(lost) > logsRetry {
			return fmt.Errorf("no manager answered for %s: %w", logsRetry, err)
		}
		if errors.Is(err, errSilent) {
			printer.Warn(errSilent.Error() + ", asking again")
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// goOn updates o to request the lines after last. It reports whether any such lines are possible.
func goOn(o *logspb.LogOptions, last time.Time) bool {
	since := last.Add(1)
	o.Since, o.Tail = timestamppb.New(since), -1
	return o.GetUntil() == nil || !since.After(o.GetUntil().AsTime())
}

// copyStream prints the logs from one manager, and warns about tasks in printing that no longer
// exist. It returns Unavailable if the stream goes idle.
func copyStream(
	ctx context.Context, client controlpb.LogServiceClient, printer *logprint.Printer, request *controlpb.SubscribeLogsRequest, printing []string,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(logsSilence, func() { cancel(errSilent) })
	defer silence.Stop()
	stream, err := client.SubscribeLogs(ctx, request)
	if err == nil {
		begun := sync.OnceFunc(func() { printer.WarnOfGone(ctx, printing) })
		err = printer.Copy(ctx, &heard{stream, silence, begun})
	}
	if err != nil && errors.Is(context.Cause(ctx), errSilent) {
		return fmt.Errorf("%w: %w", errSilent, errdefs.ErrUnavailable)
	}
	return err
}

// heard wraps a stream with an idle timer. The timer is stopped while a message is printed, because
// printing may block on the reader.
type heard struct {
	controlpb.LogService_SubscribeLogsClient
	silence *time.Timer
	begun   func() // called when a message arrives
}

// Recv returns the next response.
func (h *heard) Recv() (*controlpb.SubscribeLogsResponse, error) {
	h.silence.Reset(logsSilence)
	defer h.silence.Stop()
	r, err := h.LogService_SubscribeLogsClient.Recv()
	if err == nil {
		h.begun()
	}
	return r, err
}
