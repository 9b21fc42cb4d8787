package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/connectivity"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/daemon/connect"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/proto/event"
)

// A host with a copy of a node's state directory must not act as a cluster member. A copy of a manager would vote and
// lead alongside the original, with an older log. If a copy of any node left the cluster, it would remove the original
// from the cluster. The original is the host that has the node's address.

// errCopy is the halt reason for such a host.
var errCopy = errdefs.ErrFailedPrecondition.WithMessage(
	`this host has a copy of its state directory; run "muster swarm leave --force" here, which does not affect that node, and join with a token`)

func copyError(s address.Settings, id mtls.Identity) error {
	return fmt.Errorf("node %s runs on another host, at %s: %w", id.NodeID, s.Advertise, errCopy)
}

// originalResponds reports whether another host is the original node. That is the case if this host does not have the
// node's address, and the host at that address authenticates as the node.
func (n *Node) originalResponds(ctx context.Context, s address.Settings, credentials *mtls.Credentials) bool {
	if h, err := n.cfg.Network.Host(); err != nil || !h.Lost(s) {
		return false
	}
	conn, err := n.connectAs(credentials).Node(credentials.Identity.NodeID, s.Advertise.String())
	if err != nil {
		return false
	}
	defer conn.Close()
	return forward.Connect(ctx, conn, probeTimeout) && conn.GetState() == connectivity.Ready
}

// connectAs returns a Connector for calling other nodes while no member is running.
func (n *Node) connectAs(credentials *mtls.Credentials) connect.Connector {
	return connect.Connector{Dial: n.cfg.Network.Dial, Credentials: func() *mtls.Credentials { return credentials }, LinkSlack: n.cfg.linkSlack()}
}

// rejectCopy returns an errCopy if this host is a copy. It notifies the cluster and records the
// result on disk, because a copy must not take over when the original is briefly unavailable.
func (n *Node) rejectCopy(ctx context.Context, s address.Settings, credentials *mtls.Credentials) error {
	if !s.Copy {
		if !n.originalResponds(ctx, s, credentials) {
			return nil
		}
		s.Copy = true
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		managers := func() []string { return slices.Concat([]string{s.Advertise.String()}, s.Managers) }
		report := reportHalt(event.Copied, "host "+n.cfg.Name+" has a copy of its state directory, and has halted")
		if err := errors.Join(s.Save(n.cfg.StateDir), n.connectAs(credentials).AskAny(ctx, managers, report)); err != nil {
			n.log.WarnContext(ctx, "error while halting", "err", err)
		}
	}
	return copyError(s, credentials.Identity)
}

// haltCopy halts a member that turns out to be a copy: the original was unavailable at startup but responds now. It
// reports whether the member halted. haltCopy repeats the check after closing the control port. A router may forward
// the node's address to this host, so the first response may have come from this member itself.
func (m *member) haltCopy(ctx context.Context) bool {
	n := m.node
	end, err := n.begin(ctx)
	if err != nil {
		return false
	}
	defer end()
	if n.member.Load() != m {
		return false
	}
	_, err = n.restart(ctx, m, func(ctx context.Context) (none *member, _ error) {
		rejection := n.rejectCopy(ctx, m.settings, m.holder.Current())
		if rejection == nil {
			return m.startAgain(ctx)
		}
		n.log.ErrorContext(ctx, "halting this node", "err", rejection)
		n.halted.set(rejection)
		return none, nil
	})
	if err != nil {
		n.log.ErrorContext(ctx, "error while halting", "err", err)
	}
	return n.halted.err() != nil
}
