package node

import (
	"context"
	"path/filepath"

	"github.com/muster/muster/daemon/auditlog"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/state"
)

// newRecorder returns the recorder for the node's audit log, which outlives cluster memberships.
func newRecorder(n *Node) *auditlog.Recorder {
	log := auditlog.New(filepath.Join(n.cfg.StateDir, "audit"), n.cfg.Name, n.cfg.AuditSize, n.log.With("part", "audit"))
	r := auditlog.NewRecorder(log, auditCluster{n})
	r.FormerOwner = auditCluster{n}.formerOwner
	return r
}

// Refuse calls [auditlog.Recorder.Refuse] on the audit log of n.
func Refuse(ctx context.Context, n *Node, principal call.Principal, server, reason string) {
	n.audit.Refuse(ctx, principal, server, reason)
}

// Auditor returns the auditor that writes to the audit log of n.
func Auditor(n *Node) mtls.Auditor { return n.audit }

// auditCluster implements [auditlog.Cluster] with the node's current member, if any.
type auditCluster struct{ node *Node }

func (a auditCluster) Task(id string) *clusterpb.Task {
	switch m := a.node.member.Load(); {
	case m == nil || id == "":
	case m.store != nil:
		t, _ := m.store.State().Task(id)
		return t
	default:
		if c := m.worker.Controllers()[id]; c != nil {
			return c.Snapshot().Task
		}
	}
	return nil
}

func (a auditCluster) formerOwner(credentialID string) string {
	if m := a.node.member.Load(); m != nil && m.store != nil {
		return state.UsersOf(m.store.State()).FormerOwner(credentialID).GetName()
	}
	return ""
}

func (a auditCluster) Report(note *eventspb.Note) {
	if m := a.node.member.Load(); m != nil {
		m.records.Add(note)
	}
}

// auditServer returns the server for the node's audit log. A manager lists its peers from the raft
// membership, because its state may be empty after a restart without a quorum.
func (m *member) auditServer() *auditlog.Server {
	s := &auditlog.Server{Log: m.node.audit.Log, Self: m.identity().NodeID}
	if m.store != nil {
		s.Managers = func() map[string]string {
			names := make(map[string]string)
			for _, peer := range m.store.Members() {
				names[peer.ID] = state.NodeName(m.store.State(), peer.ID)
			}
			return names
		}
	}
	return s
}
