package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/audit"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// callTimeout limits a call into raft whose context has no deadline. Raft responds within the leader lease
// timeout unless the disk hangs.
const callTimeout = 30 * time.Second

// Propose commits changes as one log entry and returns once this member has applied it. After a nil error, State
// contains the result. Propose works only on the leader. Events record the actor in ctx as their origin; see
// [event.OriginOf]. If ctx belongs to an audited call, the audit log also records that actor.
//
// An Unavailable error means that the outcome is unknown or nothing happened: another member is the leader, leadership
// was lost during the call, or the store is stopping. Retry with a request ID if the change is not idempotent. Other
// errors mean that the state machine rejected a change, that a change is empty or needs a newer state format than the
// cluster uses, or that the command is too large. In those cases nothing was changed.
func (s *Store) Propose(ctx context.Context, changes ...*raftpb.Change) error {
	_, err := s.ProposeRequest(ctx, state.Request{}, changes...)
	return err
}

// ProposeRequest is like Propose, but for a user's request. It also returns the ObjectID of the [state.Outcome]. A
// repeated request ID changes nothing and returns the original ID or error.
func (s *Store) ProposeRequest(ctx context.Context, request state.Request, changes ...*raftpb.Change) (objectID string, err error) {
	if len(changes) == 0 {
		return "", nil
	}
	for i, c := range changes {
		if c.GetKind() == nil {
			// Reject an empty change. Once committed, it would crash every member. The crash would repeat on each
			// restart.
			return "", fmt.Errorf("change %d is empty: %w", i+1, errdefs.ErrInvalidArgument)
		}
	}
	cluster := s.State().Cluster()
	cmd := &raftpb.Command{
		ProposedAt: timestamppb.New(s.now()),
		Changes:    changes,
		RequestId:  request.ID,
		RequestOf:  request.Of,
		Origin:     format.Strip(cluster, event.OriginOf(ctx)),
		Call:       audit.Proposer(ctx, cluster),
	}
	data, err := encodeCommand(cluster, cmd)
	if err != nil {
		return "", err
	}
	defer s.proposals.begin()()
	var out state.Outcome
	err = s.call(ctx, "propose", func(ctx context.Context) error {
		if s.inFlightBytes.Acquire(ctx, int64(len(data))) != nil {
			return context.Cause(ctx)
		}
		defer s.inFlightBytes.Release(int64(len(data)))
		f := s.raft.Apply(data, timeLeft(ctx))
		if err := f.Error(); err != nil {
			return err
		}
		out, _ = f.Response().(state.Outcome)
		return nil
	})
	if err != nil {
		return "", err
	}
	if out.Err == nil {
		audit.Committed(ctx, cluster)
	}
	return out.ObjectID, out.Err
}

// DryRun returns the state that a proposed change would produce, or the error that the proposal
// would fail with. It commits nothing.
func DryRun(st *state.State, change *raftpb.Change) (*state.State, error) {
	cmd := &raftpb.Command{ProposedAt: timestamppb.Now(), Changes: []*raftpb.Change{proto.CloneOf(change)}}
	if _, err := encodeCommand(st.Cluster(), cmd); err != nil {
		return nil, err
	}
	after, outcome := st.Apply(st.Index+1, cmd)
	return after, outcome.Err
}

// encodeCommand encodes a command as a log entry. It enforces the cluster's state format and the
// size limit.
func encodeCommand(cluster *clusterpb.Cluster, cmd *raftpb.Command) ([]byte, error) {
	if err := checkWritable(cluster, cmd); err != nil {
		return nil, err
	}
	data, err := proto.Marshal(cmd)
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	most := state.MaxCommand
	if changes := cmd.GetChanges(); len(changes) == 1 && state.ChangesDocuments(changes[0].GetChangeStack()) {
		most = state.MaxDocumentCommand
	}
	if len(data) > most {
		return nil, fmt.Errorf("the change takes %.1f MiB, but at most %.1f MiB fit in one log entry: %w",
			mebibytes(len(data)), mebibytes(most), errdefs.ErrInvalidArgument)
	}
	return data, nil
}

func mebibytes(n int) float64 { return float64(n) / (1 << 20) }

// timeLeft returns the time until ctx's deadline, which must be set. It never returns 0, which raft
// treats as no timeout.
func timeLeft(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return max(time.Until(deadline), time.Nanosecond)
}

// call runs f, which waits for raft. It returns when f returns or ctx is done. f receives a context
// with a deadline, and continues in the background if that context ends first. Raft errors are
// returned as Unavailable.
func (s *Store) call(ctx context.Context, op string, f func(ctx context.Context) error) error {
	if !s.calls.enter() {
		return fmt.Errorf("%s: the store is closed: %w", op, errdefs.ErrUnavailable)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout,
		fmt.Errorf("no response from raft within %s: %w", callTimeout, errdefs.ErrUnavailable))
	defer cancel()
	stalled, hangs := s.stall.now()
	switch {
	case errors.Is(hangs, errStalled):
		s.calls.leave()
		return fmt.Errorf("%s: %w: %w", op, hangs, errdefs.ErrUnavailable)
	case hangs != nil: // this is the only voter, so no other manager can take over: wait for the disk
		ctx, cancel = context.WithTimeoutCause(ctx, s.stall.limit, hangs)
		defer cancel()
		stalled = nil
	}
	done := make(chan error, 1)
	go func() {
		defer s.calls.leave()
		done <- f(ctx)
	}()
	select {
	case err := <-done:
		return s.raftError(op, err)
	case <-stalled:
		return fmt.Errorf("%s: %w: %w", op, errOverdue, errdefs.ErrUnavailable)
	case <-ctx.Done():
		// An entry that was already submitted may still be committed.
		if cause := context.Cause(ctx); !errdefs.IsUnavailable(cause) {
			return fmt.Errorf("%s: %w: %w", op, cause, errdefs.ErrUnavailable)
		}
		return fmt.Errorf("%s: %w", op, context.Cause(ctx))
	}
}

// raftError converts a raft error to an Unavailable error with a helpful message.
func (s *Store) raftError(op string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		if id, addr := s.Leader(); id != "" {
			return fmt.Errorf("%s: manager %s at %s is the leader: %w", op, id, addr, errdefs.ErrUnavailable)
		}
		return fmt.Errorf("%s: the managers have no leader now: %w", op, errdefs.ErrUnavailable)
	default:
		return fmt.Errorf("%s: %w: %w", op, err, errdefs.ErrUnavailable)
	}
}
