// Package plan computes the changes of a write to a stack. It reads one state and returns one
// change. Its only I/O is resolving images. See ../DESIGN.md.
package plan

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/api/service"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// maxChange leaves room in a log entry for the request's id and origin.
const maxChange = state.MaxCommand - 4<<10

// Plan is a write that the state machine has accepted in a dry run.
type Plan struct {
	// Change is nil when there is nothing to write.
	Change *raftpb.Change
	// Report describes the effects of the change, except for its effects on slots and rollouts.
	Report *controlpb.StackPlan
	// After is the state after the change is applied.
	After *state.State
}

// planner holds a plan under construction.
type planner struct {
	request *controlpb.ApplyRequest
	// restored is the revision that a rollback restores; nil in a deploy.
	restored *clusterpb.StackRevision

	before *state.State
	// trial is the initial state plus the changes that have been planned so far.
	trial   *state.State
	record  *clusterpb.Stack // nil if there is none
	members Members
	// base is the revision that drift is measured from; nil for a new stack.
	base *clusterpb.StackRevision

	next     *clusterpb.StackRevision
	change   *raftpb.ChangeStack
	objects  map[key]*controlpb.PlannedObject
	warnings []string
	// toConfirm repeats the warnings that need a user's confirmation.
	toConfirm []string
	// runningJobs must end before the change can be written.
	runningJobs []string
	// renewals are the writes that only give a job a current snapshot.
	renewals []*raftpb.PutService
	// rejected are the tags that keep their digests because the latest ones were rolled back.
	rejected []string
	// kept are all tags that keep their digests although they have moved. undone are those whose builds were rolled back.
	kept, undone []string
}

// Apply plans the changes that make a stack match the request's declaration.
func Apply(ctx context.Context, st *state.State, images service.Images, r *controlpb.ApplyRequest) (*Plan, error) {
	return newPlanner(st, r).run(ctx, images)
}

func newPlanner(st *state.State, r *controlpb.ApplyRequest) *planner {
	record, _ := state.Stack(st, r.GetStack())
	p := &planner{
		request: r, before: st, trial: st, record: record, members: MembersOf(st, r.GetStack()), base: stack.Present(record),
		change:  &raftpb.ChangeStack{Name: r.GetStack(), Version: record.GetVersion(), Policies: make(map[string]*clusterpb.AutoscalePolicy)},
		objects: make(map[key]*controlpb.PlannedObject),
	}
	if p.base == nil && len(p.members.services) > 0 {
		p.base = adoptionRevision(p.members)
		p.change.Revisions = append(p.change.Revisions, p.base)
	}
	p.next = &clusterpb.StackRevision{Number: p.base.GetNumber() + 1, Cause: clusterpb.StackRevision_CAUSE_DEPLOY, Objects: &clusterpb.ObjectSet{}}
	return p
}

func (p *planner) run(ctx context.Context, images service.Images) (*Plan, error) {
	declared, err := p.withKeptContent()
	if err != nil {
		return nil, err
	}
	want, err := normalize(p.request.GetStack(), declared)
	if err != nil {
		return nil, err
	}
	var services []*nextService
	for _, step := range []func() error{
		p.planSource,
		p.planInputs,
		func() error { return checkVersions(p.before, p.request.GetBasedOn()) },
		func() error { return p.planNetworks(want.GetNetworks()) },
		func() error { return each(want.GetFiles(), p.planFile) },
		func() error { return each(want.GetVolumes(), p.planVolume) },
		func() (err error) { services, err = p.planServices(want.GetServices()); return err },
		p.checkDrift, // before registries are queried
		func() error { return p.resolveImages(ctx, images, services) },
		func() error { return p.putServices(services) },
		p.orderServices,
	} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	if len(p.runningJobs) > 0 {
		return &Plan{Report: &controlpb.StackPlan{Revision: p.base.GetNumber(), Unchanged: true, RunningJobs: p.runningJobs}, After: p.before}, nil
	}
	p.pruneResources()
	return p.finish()
}

// finish adds a new revision if anything changed, and dry-runs the complete change.
func (p *planner) finish() (*Plan, error) {
	report := &controlpb.StackPlan{Warnings: p.warnings, ToConfirm: p.toConfirm, Revision: p.next.GetNumber(), KeptImages: p.kept}
	for _, k := range slices.SortedFunc(maps.Keys(p.objects), key.compare) {
		o := p.objects[k]
		report.Objects = append(report.Objects, o)
		if o.GetAction() != stack.Keep && o.GetAction() != stack.Orphan {
			p.next.Changes = append(p.next.Changes, &clusterpb.ObjectChange{Object: o.GetObject(), Action: o.GetAction()})
		}
	}
	sortSet(p.next.GetObjects())
	report.RejectedImages = p.rejectedImages()
	if present := stack.Present(p.record); len(p.next.GetChanges()) == 0 &&
		proto.Equal(present.GetObjects(), p.next.GetObjects()) && file.Same(present.GetFiles(), p.next.GetFiles()) {
		return p.finishUnchanged(report), nil
	}
	p.next.Images = imagesOf(state.StackServices(p.trial, p.request.GetStack()))
	p.change.Revisions = append(p.change.Revisions, p.next)
	change := state.ChangeStack(p.change)
	if p.next.GetSource() != nil && proto.Size(change) > maxChange {
		p.next.Source = nil // the source must not prevent a deploy
		report.Warnings = append(report.GetWarnings(), "the change is too large to include the compose files, so the stack keeps no copy of them")
	}
	if size := proto.Size(change); size > maxChange {
		return nil, fmt.Errorf("stack %s: the change takes %d KiB, and at most %d KiB can be written at once: "+
			"add or change large configs and secrets in several deploys: %w", p.request.GetStack(), size>>10, maxChange>>10, errdefs.ErrInvalidArgument)
	}
	after, err := try(p.before, change)
	if err != nil {
		return nil, err
	}
	return &Plan{Change: change, Report: report, After: after}, nil
}

// try returns the state that would result from a change, or the state machine's error.
func try(st *state.State, change *raftpb.Change) (*state.State, error) {
	after, outcome := st.Apply(st.Index+1, &raftpb.Command{ProposedAt: timestamppb.New(st.Time), Changes: []*raftpb.Change{change}})
	return after, outcome.Err
}

// list adds an object to the plan. The "live" argument is a nil pointer if the object does not exist yet.
func (p *planner) list(k key, live object, action clusterpb.ObjectChange_Action) *controlpb.PlannedObject {
	p.objects[k] = &controlpb.PlannedObject{Object: k.ref(live), Version: live.GetVersion(), Action: action}
	return p.objects[k]
}

func (p *planner) warn(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

func each[T any](all []T, do func(T) error) error {
	for _, v := range all {
		if err := do(v); err != nil {
			return err
		}
	}
	return nil
}
