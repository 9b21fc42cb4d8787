package plan

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/route/dashroute"
	"github.com/muster/muster/internal/route/locality"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// dirtySet records the parts that may differ from the last plan.
type dirtySet struct {
	// nodes holds the IDs of the nodes whose tasks changed. The field "peers" holds the nodes whose node object or task
	// addresses changed. The field "services" holds three kinds of ID: services whose ports or endpoints changed, nodes
	// whose standalone containers changed, and balancers whose spec or endpoints may have changed.
	nodes, peers, services map[string]struct{}
	// tasks holds the IDs of the changed tasks of each service in "services" that has no other change.
	tasks map[string]map[string]struct{}
	// clients lists the services whose tasks may have changed their addresses or labels.
	clients map[string]struct{}
	// imageUsers lists the services and revision keys whose image references may have changed.
	imageUsers map[string]struct{}
	// hosts lists the HTTP hosts whose routes, certificate or challenges changed.
	hosts []string
	// images is set if a node's images may have changed. settings is set if managers, keys, networks
	// or the cluster object changed.
	images, settings bool
}

// allDirty marks all parts dirty, for the first plan. It omits the services that do not appear in the mesh, because
// recomputing a service visits its tasks several times.
func allDirty(v View) dirtySet {
	d := dirtySet{nodes: map[string]struct{}{}, peers: map[string]struct{}{}, services: map[string]struct{}{}, images: true, settings: true}
	d.imageUsers = make(map[string]struct{})
	for n := range v.Nodes() {
		d.nodes[n.GetId()], d.peers[n.GetId()], d.services[n.GetId()] = struct{}{}, struct{}{}, struct{}{}
	}
	for s := range v.Services() {
		d.imageUsers[s.GetId()] = struct{}{}
		if len(s.GetPorts())+len(s.GetVirtual())+len(s.GetSpec().GetRoutes())+len(s.GetSpec().GetTask().GetNetworks()) > 0 {
			d.services[s.GetId()] = struct{}{}
		}
	}
	for _, key := range revisionKeys(v) {
		d.imageUsers[key] = struct{}{}
	}
	for _, r := range dashroute.HostRoutes(v.Cluster()) {
		d.services[r.GetOwnerId()] = struct{}{}
	}
	for b := range state.Balancers(stateOf(v)) {
		d.services[b.GetId()] = struct{}{}
	}
	// Also check the tasks, because a task keeps running for a while after its service is updated or removed.
	for t := range v.Tasks() {
		if d.imageUsers[t.GetServiceId()] = struct{}{}; hasMeshEntry(t) {
			d.services[t.GetServiceId()] = struct{}{}
		}
	}
	return d
}

// dirtyOf maps changed objects to the parts of the plan that they affect.
func (p *Plan) dirtyOf(refs map[state.Ref]struct{}, now View) dirtySet {
	before := p.view
	d := dirtySet{nodes: map[string]struct{}{}, peers: map[string]struct{}{}, services: map[string]struct{}{}, clients: map[string]struct{}{}}
	d.imageUsers, d.tasks = make(map[string]struct{}), make(map[string]map[string]struct{})
	wasInMesh, isInMesh := p.meshFilter(before), p.meshFilter(now)
	inMesh := func(b, t *clusterpb.Task) bool { return wasInMesh(b) || isInMesh(t) }
	for ref := range refs {
		switch ref.Kind {
		case state.KindTask:
			d.task(ref, p, now, inMesh)
		case state.KindService:
			d.service(ref.ID, before, now)
		case state.KindBalancer:
			d.services[ref.ID] = struct{}{}
		case state.KindNetwork:
			d.network(ref.ID, before, now)
		case state.KindNode:
			d.node(ref.ID, p, now)
			d.markDashboard(ref.ID, before, now)
		case state.KindStack, state.KindDocument:
			if doc, _ := state.Document(stateOf(now), ref.ID); !state.IsVolatile(doc) {
				d.imageUsers[revisionKey(ref.Kind, ref.ID)], d.settings = struct{}{}, true
			}
		case state.KindHost:
			d.hosts = append(d.hosts, ref.ID)
		case state.KindFile:
			d.hosts = append(d.hosts, hostsWith(now, ref.ID)...)
		case state.KindFileContent: // not part of the plan: nodes fetch the content of secrets and configs
		case state.KindReceiver, state.KindSilence, state.KindBackupSet, state.KindVolumeRestriction: // only managers use them
		default: // state shared by all nodes
			d.settings = true
		}
	}
	if d.settings && keepsStaleNodes(before) != keepsStaleNodes(now) {
		d.markStaleNodes(now)
	}
	delete(d.nodes, "") // tasks that are not assigned yet
	d.markOwners()
	d.markSelecting(before, now)
	d.markAuthentication(before, now)
	d.markTrust(before, now)
	delete(d.peers, "")
	return d
}

// task marks the parts of plan p that a task change affects. Recomputing a service or a peer may visit all of its
// tasks, so it is marked only if its mesh entry can contain the task.
func (d *dirtySet) task(ref state.Ref, p *Plan, now View, eitherInMesh func(b, t *clusterpb.Task) bool) {
	d.nodes[ref.Node] = struct{}{}
	b, _ := p.view.Task(ref.ID)
	t, _ := now.Task(ref.ID)
	if isHistory(b) && isHistory(t) {
		return
	}
	inMesh := eitherInMesh(b, t)
	if inMesh {
		if d.tasks[ref.Owner] == nil {
			d.tasks[ref.Owner] = make(map[string]struct{})
		}
		d.tasks[ref.Owner][ref.ID] = struct{}{}
	}
	either := cmp.Or(t, b)
	if svc, _ := now.Service(ref.Owner); !hasCurrentImages(svc, either) && !usesSameImages(b, t) {
		d.imageUsers[ref.Owner] = struct{}{}
	}
	if b.GetMetadata().GetVersion() != t.GetMetadata().GetVersion() {
		d.clients[ref.Owner] = struct{}{}
	}
	if n, _ := now.Node(either.GetNodeId()); isRetired(b, n) != isRetired(t, n) {
		d.peers[either.GetNodeId()] = struct{}{}
	}
	if !movesAddresses(b, t) {
		return
	}
	if inMesh {
		d.clients[ref.Owner] = struct{}{}
	}
	if peer := p.mesh.peers[either.GetNodeId()]; inMesh || !p.blocks.covers(peer, either) || isListed(peer, either) {
		d.peers[either.GetNodeId()] = struct{}{}
	}
}

// markOwners marks the services of the changed tasks. A service that is already marked needs a rebuild.
func (d *dirtySet) markOwners() {
	for id := range d.tasks {
		if _, marked := d.services[id]; marked {
			delete(d.tasks, id)
		}
		d.services[id] = struct{}{}
	}
}

// meshFilter returns a function that reports whether a task of v may be part of a port, service or host of the mesh. It
// evaluates each service once.
func (p *Plan) meshFilter(v View) func(*clusterpb.Task) bool {
	byService := make(map[string]bool)
	return func(t *clusterpb.Task) bool {
		id := t.GetServiceId()
		if _, known := byService[id]; !known {
			byService[id] = p.isServiceInMesh(v, id)
		}
		return byService[id] || hasMeshEntry(t)
	}
}

// isServiceInMesh reports whether a service's tasks may be part of the mesh, whatever their own ports and networks.
func (p *Plan) isServiceInMesh(v View, id string) bool {
	svc, _ := v.Service(id)
	for range state.StackBalancers(stateOf(v), stack.Of(svc.GetSpec())) {
		return true
	}
	return isRouted(v, svc) || len(p.mesh.services.Get(id)) > 0
}

// movesAddresses reports whether a change from b to t affects the mapping from addresses to nodes.
func movesAddresses(b, t *clusterpb.Task) bool {
	return lifecycle.Ended(b.GetStatus().GetState()) != lifecycle.Ended(t.GetStatus().GetState()) ||
		!sameAttachments(b.GetAttachments(), t.GetAttachments())
}

// service marks the parts of the plan that a service change affects.
func (d *dirtySet) service(id string, before, now View) {
	b, _ := before.Service(id)
	s, _ := now.Service(id)
	if pacing.SameButProgress(b, s) {
		return
	}
	d.services[id], d.clients[id], d.imageUsers[id] = struct{}{}, struct{}{}, struct{}{}
	if !slices.EqualFunc(b.GetSpec().GetTask().GetContainers(), s.GetSpec().GetTask().GetContainers(), sameLogin) {
		for t := range now.TasksOf(id) {
			d.nodes[t.GetNodeId()] = struct{}{}
		}
	}
	if len(b.GetSpec().GetRoutes()) == 0 && len(s.GetSpec().GetRoutes()) > 0 {
		for t := range now.TasksOf(id) { // the first route exposes the service's tasks
			d.peers[t.GetNodeId()] = struct{}{}
		}
	}
}

// network marks the parts of the plan that a network change affects. Its subnets determine which addresses are outside
// the cluster.
func (d *dirtySet) network(id string, before, now View) {
	d.settings = true
	old, _ := before.Network(id)
	if n, _ := now.Network(id); slices.Equal(old.GetSubnets(), n.GetSubnets()) {
		return
	}
	for b := range state.Balancers(stateOf(now)) {
		if len(b.GetSpec().GetAddresses()) > 0 {
			d.services[b.GetId()] = struct{}{}
		}
	}
}

// node marks the parts of the plan that a node change affects. The most common changes, such as a pulled image or a new
// status with the same node state, affect few other nodes.
func (d *dirtySet) node(id string, p *Plan, now View) {
	before := p.view
	d.nodes[id], d.peers[id] = struct{}{}, struct{}{}
	b, _ := before.Node(id)
	n, _ := now.Node(id)
	if b.GetStatus().GetState() != n.GetStatus().GetState() || !proto.Equal(b.GetDescription(), n.GetDescription()) {
		d.images, d.settings = true, true
	}
	if !sameImages(b.GetImages(), n.GetImages()) {
		d.images = true
	}
	if b.GetRole() != n.GetRole() || b.GetRaftAddr() != n.GetRaftAddr() || b.GetIndex() != n.GetIndex() {
		d.settings = true
	}
	if !slices.Equal(b.GetEndpoints(), n.GetEndpoints()) || len(n.GetEndpoints()) > 0 && changesPresence(b, n) {
		d.services[id] = struct{}{}
	}
	if changesEndpoints(b, n) {
		for _, v := range []View{before, now} {
			isInMesh := p.meshFilter(v)
			for t := range v.TasksOn(id) {
				if isInMesh(t) {
					d.services[t.GetServiceId()] = struct{}{}
				}
			}
		}
	}
}

// markStaleNodes marks the parts of the plan that depend on keepsStaleNodes.
func (d *dirtySet) markStaleNodes(v View) {
	for n := range v.Nodes() {
		if lifecycle.Connected(n) {
			continue
		}
		d.peers[n.GetId()], d.services[n.GetId()] = struct{}{}, struct{}{}
		for t := range v.TasksOn(n.GetId()) {
			d.services[t.GetServiceId()] = struct{}{}
		}
	}
}

// changesEndpoints reports whether a node's change from b to n affects its tasks' endpoints. A task's hostname may
// include the node's hostname or address.
func changesEndpoints(b, n *clusterpb.Node) bool {
	was, is := b.GetDescription(), n.GetDescription()
	return (b == nil) != (n == nil) || changesPresence(b, n) || kubepod.HostIP(b) != kubepod.HostIP(n) ||
		locality.Zone(b) != locality.Zone(n) || was.GetHostname() != is.GetHostname() || was.GetDataAddr() != is.GetDataAddr()
}

// changesPresence reports whether a node's change from b to n may add it to the mesh, or remove it.
func changesPresence(b, n *clusterpb.Node) bool {
	return lifecycle.Down(b) != lifecycle.Down(n) || b.GetDescription().GetHandlesStalePeers() != n.GetDescription().GetHandlesStalePeers()
}

func sameImages(a, b []*clusterpb.NodeImage) bool {
	return slices.EqualFunc(a, b, func(a, b *clusterpb.NodeImage) bool { return proto.Equal(a, b) })
}
