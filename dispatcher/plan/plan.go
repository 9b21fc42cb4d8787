package plan

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// Plan is one cluster state as the nodes should see it. It is immutable, built once for each state
// change and shared by all sessions.
type Plan struct {
	index          uint64
	view           View
	mesh, first    *mesh // first is the mesh of the term's first plan
	blocks         *blocks
	sources        *sources
	named          *referencedImages
	imagePlacement *imagePlacement
	rollouts       *rollouts
	standbys       *standbyServices
	// settings are the same for every node, except for the fields that settingsFor sets.
	settings *sharedSettings
	// hasRouteFaults is set while the withdrawn nodes in the settings also depend on tasks and labels.
	hasRouteFaults bool
}

// First builds the plan for the state v at index from scratch.
func First(v View, index uint64) *Plan {
	p := &Plan{
		mesh: emptyMesh(), blocks: &blocks{}, named: &referencedImages{}, rollouts: &rollouts{},
		standbys: &standbyServices{}, settings: shareSettings(nil),
	}
	return p.next(v, index, allDirty(v)).Plan
}

// Index returns the log index of the plan's state.
func (p *Plan) Index() uint64 { return p.index }

// HeartbeatPeriod returns how often the nodes send a heartbeat.
func (p *Plan) HeartbeatPeriod() time.Duration { return p.settings.GetHeartbeatPeriod().AsDuration() }

// Step is a plan and its changes from the previous plan.
type Step struct {
	*Plan
	// Nodes are the nodes whose tasks may have changed. All is set if the shared state changed, which
	// affects every node.
	Nodes map[string]struct{}
	All   bool
	// Lost are the nodes whose sessions must be closed. They were removed, or they are down and must register to become
	// ready again.
	Lost []string

	previous *mesh
}

// MeshBytes returns the encoded size of the new and changed entries of the mesh, as patches or as complete entries.
func (s Step) MeshBytes(patches bool) int {
	if s.mesh == s.previous {
		return 0
	}
	d := s.mesh.since(s.previous)
	if patches {
		d = s.mesh.patchesSince(s.previous)
	}
	e, _ := d.encoded() // the sessions report an error
	return len(e.wire)
}

// Next returns the plan for a later state v at index, given the objects that changed in between. It
// recomputes only the changed parts.
func (p *Plan) Next(v View, index uint64, changed map[state.Ref]struct{}) Step {
	return p.next(v, index, p.dirtyOf(changed, v))
}

func (p *Plan) next(v View, index uint64, d dirtySet) Step {
	q := &Plan{index: index, view: v, sources: p.sources, imagePlacement: p.imagePlacement, settings: p.settings}
	q.blocks = new(p.blocks.next(v, d))
	if q.mesh = p.mesh.next(withoutHistory(v), *q.blocks, d).withHosts(v, d); q.mesh != p.mesh {
		q.mesh.updateDigest(p.mesh)
	}
	q.first = cmp.Or(p.first, q.mesh)
	if d.images {
		q.sources = newSources(v.Nodes())
	}
	q.rollouts = p.rollouts.next(v, d)
	q.standbys = p.standbys.next(v, d)
	q.named = p.named.next(v, d.imageUsers)
	if d.images || q.named.serial != p.named.serial || q.rollouts != p.rollouts || p.imagePlacement == nil {
		q.imagePlacement = p.imagePlacement.next(v, q.named)
	}
	if d.settings || p.hasRouteFaults {
		s := settingsOf(v)
		s.WithdrawnNodes, q.hasRouteFaults = WithdrawnNodes(stateOf(v))
		if !proto.Equal(s, p.settings.Settings) {
			q.settings = shareSettings(s)
		}
	}
	step := Step{Plan: q, Nodes: d.nodes, previous: p.mesh}
	step.All = q.mesh != p.mesh || q.settings != p.settings || q.sources != p.sources || q.imagePlacement != p.imagePlacement
	for id := range d.nodes {
		if n, ok := v.Node(id); !ok || lifecycle.Down(n) {
			step.Lost = append(step.Lost, id)
		}
	}
	return step
}
