package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/containerd/errdefs"
)

// membership holds the running member: nil while the node is in no cluster, and
// for the moment of a restart.
type membership struct {
	atomic.Pointer[member]
	// restarted is closed when the latest restart is over; nil before the first.
	restarted atomic.Pointer[chan struct{}]
	// stopping is set before the member is taken away because the daemon ends.
	stopping atomic.Bool
}

// Await is Load that waits for a restart to end, so that nil means "in no cluster".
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
	return m.node.startMember(ctx, m.settings, m.holder.Current(), nil)
}

// restart stops m and puts in its place the member that next starts, after it has
// changed the state directory as it needs. Tasks and their connections go on as over a
// restart of the daemon. If next fails, the node starts again with m's settings and
// credentials; if that fails too, the daemon ends. The caller has called begin, and
// is none of m's own goroutines, which are waited for.
func (n *Node) restart(ctx context.Context, m *member, next func(context.Context) (*member, error)) (*member, error) {
	ctx = context.WithoutCancel(ctx) // a node that has restarted by half is of no use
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
		default: // the daemon is ending already
		}
	}
	n.member.Store(back)
	return nil, errors.Join(err, startErr)
}
