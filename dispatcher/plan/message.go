package plan

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Full returns the message with the node's complete desired state.
func (s *Set) Full() *dispatchpb.Assignments {
	d := s.mesh.since(emptyMesh())
	return &dispatchpb.Assignments{
		Index: s.index, Full: true, Settings: s.settings,
		Tasks: s.assignments(maps.Keys(s.tasks.byID)),
		Peers: peersExcept(d.peers, s.nodeID),
		Ports: d.ports, Services: d.services, Hosts: d.hosts, ImageOrders: s.images,
	}
}

// Since returns the message that updates a node from the old set to s, and reports whether anything
// changed.
func (s *Set) Since(old *Set) (a *dispatchpb.Assignments, changed bool) {
	a = &dispatchpb.Assignments{Index: s.index, Base: old.index, Settings: s.settings}
	if old.tasks != s.tasks || old.tasks.unprepared {
		a.Tasks, a.GoneTasks = s.tasksSince(old)
	}
	d := s.mesh.since(old.mesh)
	a.Peers, a.GonePeers = peersExcept(d.peers, s.nodeID), d.gonePeers
	if slices.Contains(a.GetGonePeers(), s.nodeID) {
		a.GonePeers = slices.DeleteFunc(slices.Clone(a.GetGonePeers()), func(id string) bool { return id == s.nodeID })
	}
	a.Ports, a.GonePorts = d.ports, d.gonePorts
	a.Services, a.GoneServices = d.services, d.goneServices
	a.Hosts, a.GoneHosts = d.hosts, d.goneHosts
	if !proto.Equal(old.images, s.images) {
		a.ImageOrders = s.images
	}

	changed = len(a.GetTasks())+len(a.GetGoneTasks())+len(a.GetPeers())+len(a.GetGonePeers())+
		len(a.GetPorts())+len(a.GetGonePorts())+len(a.GetServices())+len(a.GetGoneServices())+
		len(a.GetHosts())+len(a.GetGoneHosts()) > 0 || a.GetImageOrders() != nil ||
		(old.settings != s.settings && !proto.Equal(old.settings, s.settings))
	return a, changed
}

// tasksSince returns the tasks that differ between old and s, and the removed tasks, sorted by ID.
func (s *Set) tasksSince(old *Set) (news []*dispatchpb.TaskAssignment, gone []string) {
	var ids []string
	for id, t := range s.tasks.byID {
		o := old.tasks.byID[id]
		if o == nil || !sameAssignment(o, t) || (isUnprepared(t) && !sameSources(old.sources[id], s.sources[id])) {
			ids = append(ids, id)
		}
	}
	for id := range old.tasks.byID {
		if s.tasks.byID[id] == nil {
			gone = append(gone, id)
		}
	}
	slices.Sort(gone)
	return s.assignments(slices.Values(ids)), gone
}

// assignments returns the assignments for the tasks with the given IDs, sorted by ID.
func (s *Set) assignments(ids iter.Seq[string]) (list []*dispatchpb.TaskAssignment) {
	for _, id := range slices.Sorted(ids) {
		list = append(list, &dispatchpb.TaskAssignment{Task: s.tasks.byID[id], Sources: s.sources[id]})
	}
	return list
}

// sameAssignment reports whether a and b are the same assignment. It ignores the status that the node itself reported.
// The only status change that counts as a difference is that the managers marked the task as orphaned.
func sameAssignment(a, b *clusterpb.Task) bool {
	return a == b || (a.GetDesired() == b.GetDesired() && a.GetDesiredIndex() == b.GetDesiredIndex() &&
		sameAttachments(a.GetAttachments(), b.GetAttachments()) && isOrphaned(a) == isOrphaned(b))
}

func sameAttachments(a, b []*clusterpb.Attachment) bool {
	return slices.EqualFunc(a, b, func(a, b *clusterpb.Attachment) bool { return proto.Equal(a, b) })
}

func isOrphaned(t *clusterpb.Task) bool { return t.GetStatus().GetState() == lifecycle.Orphaned }

// peersExcept returns peers without self.
func peersExcept(peers []*dispatchpb.Peer, self string) []*dispatchpb.Peer {
	i, ok := slices.BinarySearchFunc(peers, self, func(p *dispatchpb.Peer, id string) int {
		return cmp.Compare(p.GetId(), id)
	})
	if !ok {
		return peers
	}
	return slices.Concat(peers[:i], peers[i+1:])
}
