package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/containerd/errdefs"
)

// membership holds the running member (the node's cluster components). It is nil while the node is not in a cluster,
// and briefly during a restart.
type membership struct {
	atomic.Pointer[member]
	// restarted is closed when the latest restart is over; nil before the first.
	restarted atomic.Pointer[chan struct{}]
	// stopping is set before the member is removed on daemon shutdown.
	stopping atomic.Bool
}

// Await is like Load, but waits for a restart to finish, so that nil means "not in a cluster".
func (s *membership) Await(ctx context.Context) (*member, error) {
	var awaited *chan struct{}
	for {
		m, restarted := s.Load(), s.restarted.Load()
		if m == nil && s.stopping.Load() {
			return nil, fmt.Errorf("this node's daemon is stopping: %w", errdefs.ErrUnavailable)
		}
		if m != nil || restarted == awaited {
			return m, nil
		}
		select {
		case <-*restarted:
			awaited = restarted
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for this node to restart: %w", context.Cause(ctx))
		}
	}
}

// startAgain starts a member with the settings and the latest credentials of m, which has stopped.
func (m *member) startAgain(ctx context.Context) (*member, error) {
	return m.node.startMember(ctx, m.settings, m.holder.Current(), origin{})
}

// restart stops m and replaces it with the member that the callback "next" starts. The callback may change the state
// directory first. Tasks and their connections survive, as they do across a daemon restart. If the callback fails, the
// node restarts with m's settings and credentials. If that also fails, the daemon exits. The caller must have called
// begin. The caller must not be one of m's goroutines, because restart waits for those goroutines.
func (n *Node) restart(ctx context.Context, m *member, next func(context.Context) (*member, error)) (*member, error) {
	ctx = context.WithoutCancel(ctx) // do not stop halfway through a restart
	restarted := make(chan struct{})
	defer close(restarted)
	n.member.restarted.Store(&restarted)
	n.member.Store(nil)
	err := m.stop()
	if err == nil {
		var again *member
		if again, err = next(ctx); err == nil {
			n.member.Store(again)
			return again, nil
		}
	}
	back, startErr := m.startAgain(ctx)
	if startErr != nil {
		select {
		case n.failed <- startErr:
		default: // the daemon is already exiting
		}
	}
	n.member.Store(back)
	return nil, errors.Join(err, startErr)
}
