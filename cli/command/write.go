package command

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
)

// retryVariable names an earlier command whose writes this one repeats.
const retryVariable = "MUSTER_RETRY"

// series gives request ids to the writes of one command: its own id and a number. A
// command that is run again with that id repeats the same requests.
type series struct {
	id     string
	writes atomic.Uint64
}

type seriesKey struct{}

// Repeatable returns the context of a command that can be run again without making any of
// its changes twice. It is not for servers, whose writes have nothing to do with each other.
func Repeatable(ctx context.Context, env *Env) (context.Context, error) {
	s := &series{id: cmp.Or(env.Getenv(retryVariable), id.New())}
	if !id.Valid(s.id) {
		return nil, Misusef("%s is %s: it must be the id that a command printed when its outcome was unknown", retryVariable, text.Quote(s.id))
	}
	return context.WithValue(ctx, seriesKey{}, s), nil
}

// requestID returns the id of the next write.
func requestID(ctx context.Context) string {
	if s, ok := ctx.Value(seriesKey{}).(*series); ok {
		return fmt.Sprintf("%s.%d", s.id, s.writes.Add(1))
	}
	return id.New()
}

// unanswered reports whether a call ended without the leader's verdict.
func unanswered(err error) bool {
	return errdefs.IsUnavailable(err) || errdefs.IsDeadlineExceeded(err) || errdefs.IsCanceled(err)
}

// outcome is what is known of a write after some attempts.
type outcome struct {
	// unknown: an attempt may have reached the log.
	unknown bool
}

// note takes in the result of an attempt, and returns it.
func (o *outcome) note(err error) error {
	o.unknown = o.unknown || unanswered(err) && !call.IsNoLeader(err)
	return err
}

// explain adds what became of the write to the error that it was given up with.
func (o *outcome) explain(ctx context.Context, err error) error {
	s, repeatable := ctx.Value(seriesKey{}).(*series)
	switch {
	case repeatable && errdefs.IsInvalidArgument(err) && strings.Contains(err.Error(), s.id):
		// An update is made from the object as it is now, so it differs once it was applied.
		return fmt.Errorf("nothing was repeated: the cluster has already handled the command that %s=%s names: %w", retryVariable, s.id, errdefs.ErrAlreadyExists)
	case o.unknown && (errdefs.IsPermissionDenied(err) || call.IsOnWorker(err)):
		// The caller has lost its rights or its role since, perhaps by this very write.
	case !unanswered(err):
		return err
	case !o.unknown:
		return fmt.Errorf("this attempt changed nothing: %w", err)
	}
	advice := "check before you repeat it"
	if repeatable {
		advice = fmt.Sprintf("run the command again with %s=%s to make it at most once", retryVariable, s.id)
	}
	return fmt.Errorf("it is unknown whether the change was made (%s): %w", advice, err)
}
