// Package failover checks whether volumes and their tasks can continue on a standby. A failover, the findings and the
// list of a volume's copies share this check, so that none of them reports a standby as usable that another rejects.
package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// Checker checks failovers in one state.
type Checker struct {
	State *state.State
	Now   time.Time
	// WithoutSource assumes that the source is lost, together with its images.
	WithoutSource bool
}

// At returns the checker of a state.
func At(st *state.State, now time.Time) Checker { return Checker{State: st, Now: now} }

// Plan describes the failover of the volumes of one capture.
type Plan struct {
	// Names are sorted.
	Names  []string
	Target *clusterpb.Node
	Round  *clusterpb.StandbyRound
	// Objections are the reasons why a service could not run after the failover. A user may override them.
	Objections []string
	Warnings   []string

	state         *state.State
	source        *clusterpb.Node // nil if that node was removed
	withoutSource bool
}

// Plan plans the failover of a volume. An error is of kind FailedPrecondition.
func (c Checker) Plan(name string) (*Plan, error) {
	st := c.State
	v, _ := st.Volume(name)
	p := &Plan{state: st, withoutSource: c.WithoutSource}
	p.source, _ = st.Node(v.GetStandby().GetSource())
	p.Target, p.Round = state.Standby(st, name)
	switch hostname := lifecycle.NodeName(p.Target); {
	case p.Round == nil:
		return nil, errtext.Preconditionf(`volume %s has no standby: "muster volume update --standby NODE %[1]s" creates one`, name)
	case !lifecycle.Connected(p.Target):
		return nil, errtext.Preconditionf("the standby of volume %s is on node %s, which is down or disconnected", name, hostname)
	}
	for other := range st.Volumes() {
		if n, round := state.Standby(st, other.GetId()); n == p.Target && round.GetCaptureId() == p.Round.GetCaptureId() {
			p.Names = append(p.Names, other.GetId())
		}
	}
	return p, p.check(c)
}

// Obstacle returns the reason why the failover of a volume would be rejected, or "".
func (c Checker) Obstacle(name string) string {
	p, err := c.Plan(name)
	return p.Obstacle(err)
}

// FutureObstacle is like [Checker.Obstacle], for volumes that have yet to get a standby on the target. The source may be nil.
func (c Checker) FutureObstacle(names []string, source, target *clusterpb.Node) string {
	p := &Plan{Names: names, Target: target, state: c.State, source: source}
	return p.Obstacle(p.check(c))
}

// Obstacle returns the error of [Checker.Plan] as text, or else the objections.
func (p *Plan) Obstacle(err error) string {
	if err != nil {
		return errtext.Brief(err)
	}
	return strings.Join(p.Objections, "; ")
}

// Move returns the record that starts the failover. It requests a last round from a down source, which only the leader
// may have lost. A user who fails over from a working source gets the data of the standby.
func (p *Plan) Move(id string) *clusterpb.VolumeMove {
	v, _ := p.state.Volume(p.Names[0])
	m := &clusterpb.VolumeMove{
		Id: id, Failover: true, Source: v.GetStandby().GetSource(), Target: p.Target.GetId(), MaxDowntime: durationpb.New(volume.DefaultMaxDowntime),
	}
	if lifecycle.Down(p.source) && feature.LastRound.In(p.state.Cluster()) {
		m.SourceAddr = p.source.GetDescription().GetControlAddr()
	}
	return m
}

func (p *Plan) has(name string) bool { return slices.Contains(p.Names, name) }

// check covers everything except the standby's data.
func (p *Plan) check(c Checker) error {
	hostname := lifecycle.NodeName(p.Target)
	if !lifecycle.Active(p.Target) {
		return errtext.Preconditionf(`the standby is on node %s, which accepts no tasks: run "muster node update --availability active %[1]s"`, hostname)
	}
	for _, name := range p.Names {
		v, _ := p.state.Volume(name)
		switch replaced := volume.On(p.Target, name); {
		case volume.Restoring(v):
			return errtext.Preconditionf(`volume %s is being restored: cancel that first with "muster backup restore --cancel %[1]s"`, name)
		case volume.IsExternal(replaced.GetSpec()):
			return errtext.Preconditionf("node %s has another volume %s, which is not on its disk: remove it there first", hostname, name)
		case volume.HasData(replaced):
			p.Warnings = append(p.Warnings, fmt.Sprintf(`node %s has another copy of volume %s, which becomes a snapshot: see "muster volume snapshot ls %[2]s"`, hostname, name))
		}
	}
	for svc := range p.state.Services() {
		if oneoff.Source(svc.GetSpec()) == "" && p.mayMount(svc) && p.checkTasks(svc) {
			p.object(svc, scheduler.Objections(p.state, svc, p.Target, c.Now)...)
			p.checkImages(svc)
		}
	}
	return nil
}

// mayMount excludes most services without a walk of their tasks. The findings check every standby.
func (p *Plan) mayMount(svc *clusterpb.Service) bool {
	return slices.ContainsFunc(pod.Mounts(svc.GetSpec().GetTask()), func(m *clusterpb.Mount) bool {
		name := m.GetVolume().GetVolume().GetName()
		return p.has(name) || template.Has(name)
	})
}

func (p *Plan) object(svc *clusterpb.Service, reasons ...string) {
	for _, reason := range reasons {
		objection := fmt.Sprintf("service %s could not run on node %s: %s", svc.GetSpec().GetName(), lifecycle.NodeName(p.Target), reason)
		if !slices.Contains(p.Objections, objection) {
			p.Objections = append(p.Objections, objection)
		}
	}
}

// checkTasks checks the volumes of a service's tasks, and reports whether any task follows the failover.
func (p *Plan) checkTasks(svc *clusterpb.Service) (follows bool) {
	for t := range spec.NextTasks(svc, p.state.TasksOf(svc.GetId()), p.state.Nodes()) {
		var bound []string
		for _, name := range spec.VolumesOf(t, p.source) {
			if v, _ := p.state.Volume(name); spec.FollowsVolume(svc, t, name, v) {
				bound = append(bound, name)
			} else if p.has(name) && slices.Contains(spec.WritableVolumes(t, p.source), name) {
				p.object(svc, fmt.Sprintf("it uses a separate volume %s on each node, so its tasks do not follow the data", name))
			}
		}
		if slices.ContainsFunc(bound, p.has) {
			follows = true
			p.checkBound(svc, bound)
		}
	}
	if follows && kubepod.IsBare(svc) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("service %s is a bare Pod, which cannot change its node: create it again afterwards", svc.GetSpec().GetName()))
		return false
	}
	return follows
}

// checkBound checks that the volumes that bind a task to a node will all be usable on the target.
func (p *Plan) checkBound(svc *clusterpb.Service, names []string) {
	onTarget := func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() == p.Target.GetId() && !c.GetMissing() }
	for _, name := range names {
		v, _ := p.state.Volume(name)
		switch copies := state.VolumeCopies(p.state, name); {
		case !volume.Accessible(v, p.Target):
			p.object(svc, fmt.Sprintf("the node is not in the topology that volume %s requires", name))
		case !p.has(name) && len(copies) > 0 && !slices.ContainsFunc(copies, onTarget):
			p.object(svc, fmt.Sprintf("it also needs volume %s, which has no standby from the same instant there", name))
		case volume.Unavailable(v) != "":
			p.Warnings = append(p.Warnings, fmt.Sprintf("service %s will wait, because volume %s %s", svc.GetSpec().GetName(), name, volume.Unavailable(v)))
		}
	}
}

// checkImages objects to a built or loaded image that no connected node has. A removed node leaves no record of where
// its images came from, so any other absent image causes a warning.
func (p *Plan) checkImages(svc *clusterpb.Service) {
	for name := range pod.Images(svc.GetSpec().GetTask()) {
		ref, err := image.Parse(pod.Pinned(svc.GetImages(), name))
		if err != nil || ref.Digest == "" {
			continue
		}
		available, loaded := false, false
		for n := range p.state.Nodes() {
			for _, img := range n.GetImages() {
				if img.GetDigest() == ref.Digest.String() {
					lost := !lifecycle.Connected(n) || p.withoutSource && n == p.source
					available, loaded = available || !lost, loaded || img.GetLoaded()
				}
			}
		}
		switch {
		case available:
		case loaded && p.withoutSource:
			p.object(svc, fmt.Sprintf("its image %s was built or loaded, and no other connected node has it", name))
		case loaded:
			p.object(svc, fmt.Sprintf("its image %s was built or loaded, and no connected node has it", name))
		default:
			p.Warnings = append(p.Warnings, fmt.Sprintf("no connected node has the image of service %s, so it must be pulled or built again", svc.GetSpec().GetName()))
		}
	}
}
