package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/raftstore"
)

// emptyTimeout bounds removing the containers that are left.
const emptyTimeout = 30 * time.Second

// leave hands this node's work over, has the cluster forget the node, and
// removes all it has as a member. With force it does not wait for the others
// and cannot fail because of them.
func (n *Node) leave(ctx context.Context, force bool) error {
	end, err := n.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	if err := n.halted.err(); err != nil {
		if force {
			return n.abandon(context.WithoutCancel(ctx))
		}
		return err
	}
	m := n.member.Load()
	if m == nil {
		return fmt.Errorf("this node is in no cluster: %w", errdefs.ErrFailedPrecondition)
	}
	if err := n.farewell(ctx, m, force); err != nil {
		return err
	}
	n.member.Store(nil)
	ctx = context.WithoutCancel(ctx) // a node that has left by half is of no use
	return errors.Join(m.stop(), empty(ctx, m.machine), m.machine.Plane.Remove(ctx), n.cfg.wipe())
}

// farewell makes the cluster ready to be without this node.
func (n *Node) farewell(ctx context.Context, m *member, force bool) error {
	if originalAnswers(ctx, n, m.settings, m.holder.Current()) { // a copy that has not halted yet
		if !force {
			return copyRefusal(m.settings, m.identity())
		}
		return nil
	}
	if m.store != nil && alone(m.store) {
		if !force {
			return fmt.Errorf("this is the last manager: leaving ends the cluster and all its services; use --force if you mean it: %w", errdefs.ErrFailedPrecondition)
		}
		return nil
	}
	err := m.connect.Leave(ctx, m.others, m.resign, force)
	if err != nil && force {
		n.log.WarnContext(ctx, "the cluster was not told that this node leaves", "err", err)
		return nil
	}
	if err != nil && !errdefs.IsFailedPrecondition(err) { // where the quorum objects, --force is bad advice
		return fmt.Errorf("%w; with --force this node leaves without the cluster's help", err)
	}
	return err
}

// alone reports whether the store has no member but this one.
func alone(s *raftstore.Store) bool {
	members := s.Members()
	return len(members) == 1 && members[0].ID == s.ID()
}

// resign hands leadership over if this node leads: another is to take its vote.
func (m *member) resign(ctx context.Context) error {
	if m.manager == nil || !m.store.IsLeader() {
		return nil
	}
	if err := m.store.TransferLeadership(ctx); err != nil {
		return fmt.Errorf("hand leadership over: %w", err)
	}
	return nil
}

// empty removes every container that muster has on this node.
func empty(ctx context.Context, on *Machine) error {
	ctx, cancel := context.WithTimeoutCause(ctx, emptyTimeout, fmt.Errorf("containers are not removed after %s: %w", emptyTimeout, errdefs.ErrUnavailable))
	defer cancel()
	traces, err := on.Executor.List(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, t := range slices.Backward(traces) { // the main container of a pod goes last
		if t.Running {
			errs = append(errs, on.Executor.Kill(ctx, t.TaskID))
		}
		errs = append(errs, on.Executor.Remove(ctx, t.TaskID))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return on.Release(ctx)
}
