package claims

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// Check inspects the objects that a change creates. It returns FailedPrecondition if an existing service already refers
// to a new object by name, but the object is outside the scope of that service's deployers.
func Check(st *state.State, change *raftpb.Change) error {
	l, set := newLookup(st), asSet(change)
	if err := l.checkStaticClaims(set); err != nil {
		return err
	}
	if len(set.GetServices())+len(set.GetNewVolumes())+len(set.GetNetworks())+len(set.GetFiles()) == 0 || len(l.deployers()) == 0 {
		return nil
	}
	created := l.created(set)
	if len(created) == 0 {
		return nil
	}
	for svc := range st.Services() {
		if slices.ContainsFunc(set.GetServices(), func(p *raftpb.PutService) bool { return p.GetId() == svc.GetId() }) {
			continue // this change also writes the service's spec
		}
		if o, found := l.collision(svc, created); found {
			return fmt.Errorf("%s %s would be exposed to service %s, which already refers to that name and is deployed by users whose scope does not cover it: "+
				"choose another name, label it for that scope, or change or remove the service: %w", o.Kind, o.Name, svc.GetSpec().GetName(), errdefs.ErrFailedPrecondition)
		}
	}
	return nil
}

// asSet returns the objects that a change writes, in the form of a stack's change.
func asSet(c *raftpb.Change) *raftpb.ChangeStack {
	switch {
	case c.GetPutService() != nil:
		return &raftpb.ChangeStack{Services: []*raftpb.PutService{c.GetPutService()}}
	case c.GetCreateVolume() != nil:
		return &raftpb.ChangeStack{NewVolumes: []*raftpb.CreateVolume{c.GetCreateVolume()}}
	case c.GetPutVolumeRestores() != nil:
		set := &raftpb.ChangeStack{}
		for _, item := range c.GetPutVolumeRestores().GetItems() {
			if item.GetTo().GetCreates() && item.GetFrom() == nil {
				set.NewVolumes = append(set.NewVolumes, &raftpb.CreateVolume{Spec: item.GetSpec()})
			}
		}
		return set
	case c.GetCreateNetwork() != nil:
		return &raftpb.ChangeStack{Networks: []*raftpb.CreateNetwork{c.GetCreateNetwork()}}
	case c.GetPutFile() != nil:
		return &raftpb.ChangeStack{Files: []*raftpb.PutFile{c.GetPutFile()}}
	}
	return c.GetChangeStack()
}

// created returns the objects that a set of changes creates. A new mount counts as a new volume if the volume does
// not exist, or if the mount declares that the volume belongs to a stack.
func (l lookup) created(set *raftpb.ChangeStack) (all []access.Object) {
	for _, v := range set.GetNewVolumes() {
		all = append(all, access.ObjectOf(event.Volume, v.GetSpec()))
	}
	for _, n := range set.GetNetworks() {
		all = append(all, access.ObjectOf(event.Network, n.GetSpec()))
	}
	for _, f := range set.GetFiles() {
		if f.GetVersion() == 0 {
			all = append(all, access.ObjectOf(file.Word(f.GetSpec().GetKind()), f.GetSpec()))
		}
	}
	for _, p := range set.GetServices() {
		old, _ := l.st.Service(p.GetId())
		kept := References(old.GetSpec().GetName(), old.GetSpec().GetTask())
		for _, v := range Volumes(p.GetSpec().GetName(), p.GetSpec().GetTask()) {
			o := access.ObjectOf(event.Volume, v)
			if o.Name != "" && !Contains(kept, o) && !Contains(all, o) && (stack.Of(v) != "" || l.volume(o.Name) == nil) {
				all = append(all, o)
			}
		}
	}
	return all
}

// collision looks for a new object that the tasks of svc could access, although the object is outside the scope of the
// service's deployers.
func (l lookup) collision(svc *clusterpb.Service, created []access.Object) (access.Object, bool) {
	own := svc.GetSpec()
	current := References(own.GetName(), own.GetTask())
	for _, t := range Specs(l.st, svc) {
		for _, reference := range References(own.GetName(), t) {
			for _, o := range created {
				if o.Kind != reference.Kind || !Overlap(o.Name, reference.Name) || !Contains(current, reference) && l.isBound(svc, reference) {
					continue
				}
				// A reference without labels has two possible origins. Either it was authorized for an
				// object that has since been removed, or an admin wrote it. An admin is the likely
				// author if the current spec has the reference and the new object does not belong to another stack. In
				// all other cases, treat the reference as a deployer's, by giving it the service's labels.
				claim, owner := reference, o.Labels[stack.Label]
				if len(claim.Labels) == 0 && (!Contains(current, reference) || owner != "" && owner != stack.Of(own)) {
					claim.Labels = own.GetLabels()
				}
				claim.Unclaimed = Contains(current, reference)
				if l.deployers().escapes(svc, claim, o) {
					return o, true
				}
			}
		}
	}
	return access.Object{}, false
}

// isBound reports whether a reference in an earlier spec of svc is to a secret or config, and can never resolve to a new
// one. Tasks refer to them by ID. So does the [Fallback], unless the content is gone.
func (l lookup) isBound(svc *clusterpb.Service, reference access.Object) bool {
	if reference.Kind != event.Secret && reference.Kind != event.Config {
		return false
	}
	return Fallback(svc) == nil || !slices.ContainsFunc(rollout.Retreat(svc).GetFiles(), func(r *clusterpb.ResolvedFile) bool {
		return file.Word(r.GetKind()) == reference.Kind && r.GetName() == reference.Name && state.FileRecord(l.st, r.GetFileId()) == nil
	})
}
