package dispatcher

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/sshconn"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// register stores the node's ready status and its description.
func (t *term) register(ctx context.Context, nodeID string, reg *dispatchpb.Register, by daemon) error {
	st := t.cfg.Store.State()
	n, ok := st.Node(nodeID)
	if !ok {
		return fmt.Errorf("node %s is not part of the cluster: %w", nodeID, errdefs.ErrPermissionDenied)
	}
	sanitizeFindings(nodeID, reg.GetDescription())
	update := registered(n, format.Strip(st.Cluster(), reg), by, time.Now()) // compare only the fields that are stored
	if update == nil {
		return nil // a reconnect without changes needs no log entry
	}
	t.warnContested(ctx, n, reg.GetDescription())
	if err := t.moveSSHLabel(ctx, n, reg.GetDescription()); err != nil {
		return fmt.Errorf("update the label %s of node %s: %s: %w", sshconn.NodeLabel, nodeID, errtext.Line(err), errdefs.ErrUnavailable)
	}
	timeout := time.NewTimer(registerTimeout)
	defer timeout.Stop()
	select {
	case <-t.statuses.putNode(update):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-t.done:
		return fmt.Errorf("record node %s: another manager is the leader: %w", nodeID, errdefs.ErrUnavailable)
	case <-timeout.C:
		return fmt.Errorf("record node %s: no quorum of managers for %v: %w", nodeID, registerTimeout, errdefs.ErrUnavailable)
	}
}

// moveSSHLabel updates a node's SSH account if it names the address that the node has given up. That address may soon
// belong to another host.
func (t *term) moveSSHLabel(ctx context.Context, n *clusterpb.Node, d *clusterpb.NodeDescription) error {
	from, to := call.Host(n.GetDescription().GetControlAddr()), call.Host(d.GetControlAddr())
	account, ok := sshconn.ParseLabel(n.GetSpec().GetLabels()[sshconn.NodeLabel])
	if !ok || account.Host != from || from == to || net.ParseIP(to) == nil {
		return nil
	}
	account.Host = to
	moved := proto.CloneOf(n.GetSpec())
	moved.Labels[sshconn.NodeLabel] = account.Label()
	ctx, cancel := context.WithTimeout(event.ByComponent(ctx, "dispatcher"), registerTimeout)
	defer cancel()
	return t.cfg.Store.Propose(ctx, state.PutNode(&raftpb.PutNode{Id: n.GetId(), Version: n.GetVersion(), Spec: moved, Role: n.GetRole(), RaftAddr: n.GetRaftAddr()}))
}

// checkEpoch rejects a node whose recovery epoch is newer than this manager's.
func (t *term) checkEpoch(ctx context.Context, nodeID string, reg *dispatchpb.Register) error {
	if reg.GetEpoch() <= t.cfg.Store.State().Cluster().GetRecovery().GetEpoch() {
		return nil
	}
	t.log.WarnContext(ctx, "a node reports that the cluster was recovered without this manager", "node", nodeID, "epoch", reg.GetEpoch())
	return fmt.Errorf("this manager predates the cluster recovery that node %s has joined: %w", nodeID, errdefs.ErrFailedPrecondition)
}

// warnContested logs a warning if the node listens for cluster traffic on a port that a service
// publishes. The node does not publish that port, and also reports the conflict itself.
func (t *term) warnContested(ctx context.Context, n *clusterpb.Node, d *clusterpb.NodeDescription) {
	claimed := &clusterpb.Node{Description: d, RaftAddr: n.GetRaftAddr()}
	for _, key := range t.cfg.Store.State().Contested(claimed) {
		t.log.WarnContext(ctx, "a node's cluster port is also published by a service: the service is not reachable through that node",
			"node", n.GetId(), "hostname", d.GetHostname(), "port", key)
	}
}

// registered returns the update that a node's registration causes, or nil if nothing changes.
func registered(n *clusterpb.Node, reg *dispatchpb.Register, by daemon, now time.Time) *raftpb.ObserveNode {
	status, nodeImages, kept := connected(reg.GetDescription(), by, now), truncateToFit(reg.GetImages()), truncateToFit(reg.GetVolumes())
	if n.GetStatus().GetState() == status.GetState() && n.GetStatus().GetInstance() == by.instance && n.GetStatus().GetMaxSentIndex() == 0 &&
		proto.Equal(n.GetDescription(), reg.GetDescription()) && sameImages(n.GetImages(), nodeImages) && sameVolumes(n.GetVolumes(), kept) {
		return nil
	}
	return &raftpb.ObserveNode{
		Id: n.GetId(), Status: status, Description: reg.GetDescription(), Images: &raftpb.NodeImages{Images: nodeImages},
		Volumes: &raftpb.NodeVolumes{Volumes: kept},
	}
}

func sameImages(a, b []*clusterpb.NodeImage) bool {
	return slices.EqualFunc(a, b, func(a, b *clusterpb.NodeImage) bool { return proto.Equal(a, b) })
}

func sameVolumes(a, b []*clusterpb.NodeVolume) bool {
	return slices.EqualFunc(a, b, func(a, b *clusterpb.NodeVolume) bool { return proto.Equal(a, b) })
}
