package plan

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/dispatch/taskhash"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
)

// Full returns the message with the node's complete desired state.
func (s *Set) Full() *dispatchpb.Assignments { return s.Resume(nil) }

// Resume is like Full, for a node that already has the mesh with the given digest. If that mesh is the current one or
// the first mesh of the term, the message contains only the changes to the mesh instead of the complete mesh. It
// lists a task only by ID if the node has sent the task's current hash.
func (s *Set) Resume(digest []byte, taskHashes ...uint64) *dispatchpb.Assignments {
	base, known := s.knownMesh(digest)
	a := s.meshSince(base)
	taskHashes = slices.Sorted(slices.Values(taskHashes))
	var changed []*clusterpb.Task
	for _, t := range s.tasks.all {
		hash, started := taskhash.Of(t, t.GetStatus())
		if _, same := slices.BinarySearch(taskHashes, hash); started && same {
			a.KeptTasks = append(a.KeptTasks, t.GetId())
		} else {
			changed = append(changed, t)
		}
	}
	a.Full, a.MeshBase, a.Tasks, a.ImageOrders = true, known, s.assignments(changed), s.images
	return a
}

// knownMesh returns the mesh with that digest, and the digest. For an unknown digest, it returns the empty mesh and nil.
func (s *Set) knownMesh(digest []byte) (*mesh, []byte) {
	for _, m := range []*mesh{s.mesh, s.first} {
		if bytes.Equal(m.digest[:], digest) {
			return m, digest
		}
	}
	return emptyMesh(), nil
}

// Since returns the message that updates a node from the old set to s, and reports whether anything
// changed.
func (s *Set) Since(old *Set) (a *dispatchpb.Assignments, changed bool) {
	a = s.meshSince(old.mesh)
	a.Base = old.index
	a.Tasks, a.GoneTasks = s.tasksSince(old)
	if !sameOrders(old.images, s.images) {
		a.ImageOrders = s.images
	}
	changed = len(a.GetTasks())+len(a.GetGoneTasks())+len(a.GetPeers())+len(a.GetGonePeers())+
		len(a.GetPorts())+len(a.GetGonePorts())+len(a.GetServices())+len(a.GetGoneServices())+
		len(a.GetHosts())+len(a.GetGoneHosts()) > 0 || a.GetImageOrders() != nil || !s.sameSettings(old)
	return a, changed
}

func (s *Set) sameSettings(old *Set) bool {
	return old.settings == s.settings || proto.Equal(old.settings, s.settings)
}

// meshSince returns a message with the settings and the changes of the mesh.
func (s *Set) meshSince(old *mesh) *dispatchpb.Assignments {
	d := s.mesh.since(old)
	a := &dispatchpb.Assignments{
		Index: s.index, Settings: s.settings, MeshDigest: s.mesh.digest[:],
		Peers: peersExcept(d.peers, s.nodeID), GonePeers: d.gonePeers, Ports: d.ports, GonePorts: d.gonePorts,
		Services: d.services, GoneServices: d.goneServices, Hosts: d.hosts, GoneHosts: d.goneHosts,
	}
	if i, own := slices.BinarySearch(d.gonePeers, s.nodeID); own {
		a.GonePeers = slices.Concat(d.gonePeers[:i], d.gonePeers[i+1:])
	}
	return a
}

// tasksSince returns the tasks that differ between old and s, and the removed tasks, sorted by ID.
func (s *Set) tasksSince(old *Set) (updated []*dispatchpb.TaskAssignment, gone []string) {
	var changed []*clusterpb.Task
	for o, t := range differing(old.tasks.all, s.tasks.all) {
		if t == nil {
			gone = append(gone, o.GetId())
		} else if o == nil || !sameAssignment(o, t) {
			changed = append(changed, t)
		}
	}
	for _, t := range s.tasks.unsettled {
		if isUnprepared(t) && !sameSources(old.sources[t.GetId()], s.sources[t.GetId()]) {
			changed = append(changed, t)
		}
	}
	slices.SortFunc(changed, compareIDs)
	return s.assignments(slices.Compact(changed)), gone
}

func (s *Set) assignments(tasks []*clusterpb.Task) (list []*dispatchpb.TaskAssignment) {
	for _, t := range tasks {
		list = append(list, &dispatchpb.TaskAssignment{Task: s.confineTask(t), Sources: s.sources[t.GetId()]})
	}
	return list
}

// sameAssignment reports whether a and b are the same assignment. It ignores the status that the node itself reported.
// A status change counts as a difference only if the managers have marked the task as orphaned. taskhash.Of must cover
// the same fields.
func sameAssignment(a, b *clusterpb.Task) bool {
	return a == b || (a.GetDesired() == b.GetDesired() && a.GetDesiredIndex() == b.GetDesiredIndex() && file.Same(a.GetFiles(), b.GetFiles()) &&
		sameAttachments(a.GetAttachments(), b.GetAttachments()) && isOrphaned(a) == isOrphaned(b) && a.GetMetadata().GetVersion() == b.GetMetadata().GetVersion())
}

func sameAttachments(a, b []*clusterpb.Attachment) bool {
	return slices.EqualFunc(a, b, func(a, b *clusterpb.Attachment) bool { return proto.Equal(a, b) })
}

func isOrphaned(t *clusterpb.Task) bool { return t.GetStatus().GetState() == lifecycle.Orphaned }

// peersExcept returns peers without self.
func peersExcept(peers []*dispatchpb.Peer, self string) []*dispatchpb.Peer {
	i, ok := searchPeer(peers, self)
	if !ok {
		return peers
	}
	return slices.Concat(peers[:i], peers[i+1:])
}

func searchPeer(peers []*dispatchpb.Peer, id string) (at int, found bool) {
	return slices.BinarySearchFunc(peers, id, func(p *dispatchpb.Peer, id string) int { return cmp.Compare(p.GetId(), id) })
}
