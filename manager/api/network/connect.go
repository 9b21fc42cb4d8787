package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// ConnectTask connects a running task to a network.
func (s *Server) ConnectTask(ctx context.Context, r *controlpb.ConnectTaskRequest) (*controlpb.ConnectTaskResponse, error) {
	return new(controlpb.ConnectTaskResponse), s.connect(ctx, func(st *state.State) (*raftpb.Change, error) {
		t, n, err := lookUpTaskAndNetwork(st, r.GetTask(), r.GetNetwork())
		if err != nil {
			return nil, err
		}
		name := n.GetSpec().GetName()
		if !n.GetSpec().GetAttachable() && n.GetId() != network.Ingress {
			return nil, fmt.Errorf("network %s is not attachable: add it to the service instead (service update --network-add %[1]s): %w",
				name, errdefs.ErrFailedPrecondition)
		}
		node, _ := st.Node(t.GetNodeId())
		if err := hostOverlap(node, n); err != nil {
			return nil, fmt.Errorf("task %s cannot connect to network %s: %w", pod.ShortName(t), name, err)
		}
		return state.ConnectTask(&raftpb.ConnectTask{Id: t.GetId(), NetworkId: n.GetId(), Aliases: r.GetAliases(), Addresses: r.GetAddresses()}),
			spec.ValidateConnection(t, &clusterpb.AttachmentSpec{Network: name, Aliases: r.GetAliases(), Addresses: r.GetAddresses()})
	})
}

// hostOverlap rejects a network that overlaps a host network of a node. A container in such a network would make the
// hosts in the overlapping range unreachable from the node.
func hostOverlap(node *clusterpb.Node, n *clusterpb.Network) error {
	for _, subnet := range n.GetSubnets() {
		if p, err := netip.ParsePrefix(subnet); err == nil {
			if err := (uses{ofHosts: usedBy(node)}).check(p); err != nil {
				return err
			}
		}
	}
	return nil
}

// DisconnectTask disconnects a running task from a network. It does nothing if the task is leaving the network anyway.
func (s *Server) DisconnectTask(ctx context.Context, r *controlpb.DisconnectTaskRequest) (*controlpb.DisconnectTaskResponse, error) {
	err := s.connect(ctx, func(st *state.State) (*raftpb.Change, error) {
		t, n, err := lookUpTaskAndNetwork(st, r.GetTask(), r.GetNetwork())
		if err != nil {
			return nil, err
		}
		name := n.GetSpec().GetName()
		named := slices.ContainsFunc(t.GetSpec().GetNetworks(), func(a *clusterpb.AttachmentSpec) bool { return a.GetNetwork() == name })
		switch {
		case named && !r.GetForce():
			return nil, fmt.Errorf("service %s specifies network %s: disconnect all of its tasks (service update --network-rm %[2]s), or only this one with --force: %w",
				t.GetServiceName(), name, errdefs.ErrFailedPrecondition)
		case named && n.GetSpec().GetInternal() && len(network.Own(t.GetAttachments())) == 1:
			return nil, fmt.Errorf("network %s is internal and the only network of task %s, which would gain external access without it: %w",
				name, pod.ShortName(t), errdefs.ErrFailedPrecondition)
		}
		return state.DisconnectTask(t.GetId(), n.GetId()), nil
	})
	// Check after the write, because the task can start to stop during it.
	if rejected := errdefs.IsFailedPrecondition(err) || errdefs.IsNotFound(err); rejected && isLeaving(s.Store.State(), r) {
		err = nil
	}
	return new(controlpb.DisconnectTaskResponse), err
}

// isLeaving reports whether the task of a request is in the network, but is stopping or has stopped. Clients disconnect
// the tasks that they listed earlier, so a forced request can also name a deleted task, by its ID or its full name.
func isLeaving(st *state.State, r *controlpb.DisconnectTaskRequest) bool {
	n, err := lookup.Network(st, r.GetNetwork())
	if err != nil {
		return false
	}
	t, err := findTask(st, r.GetTask())
	if err != nil {
		taskID := r.GetTask()[strings.LastIndex(r.GetTask(), ".")+1:]
		return r.GetForce() && id.Valid(taskID)
	}
	return !isWanted(t) && network.In(t.GetAttachments(), n.GetId()) != nil
}

func (s *Server) connect(ctx context.Context, decide func(*state.State) (*raftpb.Change, error)) error {
	_, err := once.Write[string]{Decide: decide, Answer: once.ID}.Do(ctx, s.Store)
	return err
}

// lookUpTaskAndNetwork looks up the task and the network of a request.
func lookUpTaskAndNetwork(st *state.State, task, networkName string) (*clusterpb.Task, *clusterpb.Network, error) {
	n, err := lookup.Network(st, networkName)
	if err != nil {
		return nil, nil, err
	}
	if network.IsPredefined(n.GetId()) {
		return nil, nil, fmt.Errorf("a running task cannot connect to or disconnect from network %s: %w", n.GetId(), errdefs.ErrInvalidArgument)
	}
	t, err := findTask(st, task)
	return t, n, err
}

// findTask is like [lookup.Task], but prefers a slot's task that is not stopping.
func findTask(st *state.State, ref string) (*clusterpb.Task, error) {
	for t := range st.Tasks() {
		if pod.ShortName(t) == ref && isWanted(t) {
			return t, nil
		}
	}
	return lookup.Task(st, ref)
}

func isWanted(t *clusterpb.Task) bool {
	return !lifecycle.Ended(t.GetStatus().GetState()) && t.GetDesired() <= lifecycle.Running
}
