package release

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/fields"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// change returns one write of services that have the same [StackOf]. It adds a revision if the stack has a history.
func change(st *state.State, puts []*raftpb.PutService, cause clusterpb.StackRevision_Cause) *raftpb.Change {
	first, _ := st.Service(puts[0].GetId())
	name := StackOf(st, first)
	record, _ := state.Stack(st, name)
	present := stack.Present(record)
	if present == nil && len(puts) == 1 {
		return state.PutService(puts[0])
	}
	slices.SortFunc(puts, func(a, b *raftpb.PutService) int {
		return strings.Compare(a.GetSpec().GetName(), b.GetSpec().GetName())
	})
	c := Write(st, name, puts)
	if present != nil {
		c.Revisions = append(c.Revisions, revisionAfter(st, name, present, puts, cause))
	}
	return state.ChangeStack(c)
}

// Write returns the change that writes existing services of a stack, and leaves the rest of the stack as it is.
func Write(st *state.State, name string, puts []*raftpb.PutService) *raftpb.ChangeStack {
	record, _ := state.Stack(st, name)
	c := &raftpb.ChangeStack{
		Name: name, Version: record.GetVersion(), Retired: record.GetRetired(), Services: puts, Policies: make(map[string]*clusterpb.AutoscalePolicy),
	}
	for _, put := range puts {
		svc, _ := st.Service(put.GetId())
		if policy := autoscale.Policy(svc); policy != nil {
			c.Policies[put.GetId()] = policy
		}
	}
	return c
}

// revisionAfter returns the present declaration with the digests that the stack runs after the puts.
func revisionAfter(
	st *state.State, name string, present *clusterpb.StackRevision, puts []*raftpb.PutService, cause clusterpb.StackRevision_Cause,
) *clusterpb.StackRevision {
	next := proto.CloneOf(present)
	next.Number, next.Cause, next.RollbackTo = present.GetNumber()+1, cause, 0
	next.CreatedAt, next.Changes, next.Rollouts = nil, nil, nil
	next.Images = make(map[string]*clusterpb.ResolvedImages)
	maps.Copy(next.Images, present.GetImages())
	for _, svc := range state.StackServices(st, name) {
		next.Images[svc.GetSpec().GetName()] = &clusterpb.ResolvedImages{Images: svc.GetImages()}
	}
	for i, declared := range next.GetObjects().GetServices() {
		if svc, ok := st.ServiceByName(declared.GetSpec().GetName()); ok {
			next.Objects.Services[i] = Declared(present, declared, svc)
		}
	}
	for _, put := range puts {
		ref := &clusterpb.ObjectRef{Kind: stack.Service, Name: put.GetSpec().GetName(), Id: put.GetId()}
		next.Changes = append(next.Changes, &clusterpb.ObjectChange{Object: ref, Action: stack.Change})
		next.Images[ref.GetName()] = &clusterpb.ResolvedImages{Images: put.GetImages()}
	}
	return next
}

// Declared returns a service as it would be if nobody had changed it manually since revision r. That is the revision's
// declaration, with one exception: if the cluster rolled back a field, the field has its restored value.
func Declared(r *clusterpb.StackRevision, declared *clusterpb.DeclaredService, svc *clusterpb.Service) *clusterpb.DeclaredService {
	fallback := r.GetRollouts()[svc.GetSpec().GetName()].GetFallback()
	// failed is the spec that the cluster rolled back. The loop prefers the copy in the service's history, because
	// the deploy may have kept manual changes, and only that copy includes them.
	failed := declared.GetSpec()
	for _, record := range records(svc) {
		switch record.GetNumber() {
		case fallback - 1:
			failed = record.GetSpec()
		case fallback:
			return &clusterpb.DeclaredService{Spec: fields.Merge(failed, record.GetSpec(), declared.GetSpec()), Autoscale: declared.GetAutoscale()}
		}
	}
	return declared
}

// records returns a service's history, followed by its current spec.
func records(svc *clusterpb.Service) []*clusterpb.SpecRecord {
	return append(slices.Clip(svc.GetHistory()), rollout.Present(svc))
}

// recordBefore returns the spec that the given spec version replaced, or nil if the history starts later.
func recordBefore(svc *clusterpb.Service, specVersion uint64) *clusterpb.SpecRecord {
	for _, r := range slices.Backward(svc.GetHistory()) {
		if r.GetSpecVersion() < specVersion {
			return r
		}
	}
	return nil
}

// RollbackTarget is like [stack.Earlier], but does not skip a revision because of another revision's image, if the service
// had left that image before the next revision. [ImagesAt] does not bring it back.
func RollbackTarget(st *state.State, record *clusterpb.Stack, number uint64) (*clusterpb.StackRevision, error) {
	judged := proto.CloneOf(record)
	revisions := judged.GetRevisions()
	for i := range len(revisions) - 1 {
		r, end := revisions[i], revisions[i+1].GetCreatedAt().AsTime()
		maps.DeleteFunc(r.GetRollouts(), func(name string, _ *clusterpb.StackRollout) bool {
			svc, _ := st.ServiceByName(name)
			return version.LeftInheritedImages(svc, r, end)
		})
	}
	target, err := stack.Earlier(judged, number, st.ServiceByName)
	return stack.Revision(record, target.GetNumber()), err
}

// ImagesAt returns the digests to which a stack's rollback to a revision returns a service: those that it ran just before
// the first later revision that moved them. The revision's own digests may be older, because "service update" and the
// image updates of earlier releases record no revision. The result is nil if the revision's own digests apply, as when a
// dropped revision may have moved them. svc is nil if the service was removed.
func ImagesAt(record *clusterpb.Stack, to *clusterpb.StackRevision, svc *clusterpb.Service) []*clusterpb.ResolvedImage {
	name, previous := svc.GetSpec().GetName(), to
	for _, r := range record.GetRevisions() {
		if r.GetNumber() <= to.GetNumber() {
			continue
		}
		before := previous.GetImages()[name].GetImages()
		started := r.GetRollouts()[name].GetSpecVersion()
		isRolled := started != 0 && started != previous.GetRollouts()[name].GetSpecVersion()
		if replaced := recordBefore(svc, started); replaced != nil {
			before = replaced.GetImages()
		}
		isRecreated := previous.GetImages()[name] == nil || r.GetImages()[name] == nil
		followsGap := r.GetNumber() != previous.GetNumber()+1
		movedInGap := followsGap && isRolled && !hasSameDigests(previous.GetImages()[name].GetImages(), r.GetImages()[name].GetImages())
		switch {
		case isRecreated, movedInGap:
			return nil
		case followsGap:
		case isRolled && !hasSameDigests(before, r.GetImages()[name].GetImages()):
			return before
		}
		previous = r
	}
	if previous == to { // the present revision was requested
		return nil
	}
	return svc.GetImages()
}

func hasSameDigests(a, b []*clusterpb.ResolvedImage) bool {
	return slices.Equal(imageupdate.Digests(a), imageupdate.Digests(b))
}
