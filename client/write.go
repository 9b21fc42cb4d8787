package client

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
)

// retryVariable names the environment variable that marks a command as a retry. Its value is the ID of the earlier
// command.
const retryVariable = "MUSTER_RETRY"

// requestIDSequence generates the request IDs for one command's writes: the command's ID plus a sequence
// number. A command that is rerun with the same ID repeats the same requests.
type requestIDSequence struct {
	id     string
	writes atomic.Uint64
}

type requestIDSequenceKey struct{}

// Repeatable returns a context that makes a command idempotent. If the outcome of a write is unknown, the error
// message includes a value for $MUSTER_RETRY. If the command is rerun with that value, none of its changes is
// applied twice. Do not use Repeatable in servers, whose writes are unrelated to each other.
func Repeatable(ctx context.Context, cfg Config) (context.Context, error) {
	s := &requestIDSequence{id: cmp.Or(cfg.getenv(retryVariable), id.New())}
	if !id.Valid(s.id) {
		return nil, errtext.Invalidf("%s is %s: it must be the ID that a command printed when its outcome was unknown", retryVariable, text.Quote(s.id))
	}
	return context.WithValue(ctx, requestIDSequenceKey{}, s), nil
}

// requestID returns the id of the next write.
func requestID(ctx context.Context) string {
	if s, ok := ctx.Value(requestIDSequenceKey{}).(*requestIDSequence); ok {
		return fmt.Sprintf("%s.%d", s.id, s.writes.Add(1))
	}
	return id.New()
}

// isNoResponse reports whether a call ended without a result from the leader.
func isNoResponse(err error) bool {
	return errdefs.IsUnavailable(err) || errdefs.IsDeadlineExceeded(err) || errdefs.IsCanceled(err)
}

// outcome tracks the state of a write across attempts.
type outcome struct {
	// unknown is set if an attempt may have reached the raft log.
	unknown bool
}

// recordAttempt records the result of an attempt and returns it.
func (o *outcome) recordAttempt(err error) error {
	o.unknown = o.unknown || isNoResponse(err) && !call.IsNoLeader(err)
	return err
}

// explain adds the outcome of the write to the final error.
func (o *outcome) explain(ctx context.Context, err error) error {
	s, repeatable := ctx.Value(requestIDSequenceKey{}).(*requestIDSequence)
	switch {
	case repeatable && call.ReasonOf(err) == call.ReasonRequestIDReused:
		// The rerun sent a different request under the same request ID. This happens with updates: the
		// request is built from the object's current state, which the first run has already changed.
		return fmt.Errorf("nothing was repeated: the cluster has already handled the command identified by %s=%s: %w", retryVariable, s.id, errdefs.ErrAlreadyExists)
	case o.unknown && (errdefs.IsPermissionDenied(err) || call.IsOnWorker(err)):
		// An earlier attempt may have succeeded and removed the caller's permissions or the node's manager role.
		// That success would explain why the retry was rejected, so report the outcome as unknown.
	case !isNoResponse(err):
		return err
	case !o.unknown:
		return fmt.Errorf("this attempt changed nothing: %w", err)
	}
	advice := "check before you retry"
	if repeatable {
		advice = fmt.Sprintf("run the command again with %s=%s to apply it at most once", retryVariable, s.id)
	}
	return fmt.Errorf("it is unknown whether the change was applied (%s): %w", advice, err)
}
