package restore

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/service"
	stackapi "github.com/muster/muster/manager/api/stack"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/volume/definition"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// Server implements RestoreService.
type Server struct {
	*Restorer

	// Stacks deploys a definition, with the admission and the authorization of any other deploy.
	Stacks stackapi.Server
}

// RestoreStack deploys the definition in a backup, or compares a stack with it. The secrets never leave the leader.
func (s Server) RestoreStack(ctx context.Context, r *controlpb.RestoreStackRequest) (*controlpb.RestoreStackResponse, error) {
	d, notes, err := s.definition(ctx, s.cfg.Store.State(), r)
	if err != nil {
		return nil, err
	}
	if r.GetForeign() == nil && !isRecordedOwner(s.cfg.Store.State(), r.GetName(), d.Stack()) {
		return nil, errdefs.ErrNotFound.WithMessage("volume " + r.GetName() + " has left the stack of that backup")
	}
	resp := &controlpb.RestoreStackResponse{Warnings: notes}
	if !r.GetCompareOnly() {
		if resp.Plan, err = s.deploy(ctx, d, r); err != nil || r.GetDryRun() {
			return resp, err
		}
	}
	st := s.cfg.Store.State()
	resp.Warnings = d.Differences(st, r.GetStack(), func(secret string, users []*clusterpb.ServiceSpec) bool {
		return authz.MayCompareSecret(ctx, st, secret, users)
	})
	isCopy := r.GetForeign() != nil || r.GetStack() != d.Stack() // otherwise the dry run of the advised deploy has the note
	if isCopy && r.GetCompareOnly() && len(resp.GetWarnings()) > 0 {
		resp.Warnings = append(resp.Warnings, notes...)
	}
	return resp, nil
}

// isRecordedOwner reports whether a series of a volume's backups has a stack's label. A request is authorized for those
// stacks only, because the authorization cannot read a definition.
func isRecordedOwner(st *state.State, name, stackName string) bool {
	set, _ := state.BackupSet(st, name)
	return slices.ContainsFunc(set.GetSeries(), func(series *clusterpb.BackupSeries) bool { return series.GetLabels()[stack.Label] == stackName })
}

// deploy is like a rollback: it overwrites drift, and prunes the objects that were added later.
func (s Server) deploy(ctx context.Context, d definition.Definition, r *controlpb.RestoreStackRequest) (*controlpb.StackPlan, error) {
	if d.Stack() != r.GetStack() {
		return nil, errtext.Invalidf("the backup of volume %s has another stack than %s", r.GetName(), text.Quote(r.GetStack()))
	}
	stacks := s.Stacks
	stacks.Images = recordedImages{current: s.Stacks.Images, definition: d}
	// An external secret's former value is only for admins, because nothing records who was allowed to use it.
	objects := d.Deployable(s.cfg.Store.State(), !authz.IsRestricted(ctx))
	request := &controlpb.ApplyRequest{
		Stack: r.GetStack(), Objects: objects, Source: d.GetSource(), Inputs: d.GetInputs(), Plan: true,
		Prune: true, OnDrift: controlpb.OnDrift_ON_DRIFT_OVERWRITE, Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS, UpdateImages: true,
	}
	resp, err := stacks.Apply(ctx, request)
	if err != nil || r.GetDryRun() {
		return resp.GetPlan(), err
	}
	if !resp.GetPlan().GetUnchanged() {
		if err := s.recordRunning(ctx, r.GetStack()); err != nil {
			return nil, err
		}
	}
	request.Plan = false
	resp, err = stacks.Apply(ctx, request)
	return resp.GetPlan(), err
}

// recordRunning stores a stack's manual changes as a revision, so that a rollback of the next deploy brings them back.
// It writes nothing if that would change an object.
func (s Server) recordRunning(ctx context.Context, name string) error {
	running, deployed := definition.Running(s.cfg.Store.State(), name)
	if !deployed {
		return nil
	}
	request := &controlpb.ApplyRequest{
		Stack: name, Objects: running.GetObjects(), Source: running.GetSource(), Inputs: running.GetInputs(), Plan: true,
		OnDrift: controlpb.OnDrift_ON_DRIFT_OVERWRITE,
	}
	resp, err := s.Stacks.Apply(ctx, request)
	isChanged := func(o *controlpb.PlannedObject) bool {
		return o.GetAction() != stack.Keep && o.GetAction() != stack.Orphan
	}
	if onlyRecords := err == nil && !slices.ContainsFunc(resp.GetPlan().GetObjects(), isChanged); !onlyRecords {
		return nil
	}
	md, _ := metadata.FromIncomingContext(ctx)
	md.Delete(call.RequestIDKey) // the request's ID belongs to the deploy
	request.Plan = false
	_, err = s.Stacks.Apply(metadata.NewIncomingContext(ctx, md), request)
	return err
}

// recordedImages resolves a tag to the digest that ran on a backup. If that image is gone, it resolves the tag again.
type recordedImages struct {
	current    service.Images
	definition definition.Definition
}

// Resolve implements [service.Images].
func (r recordedImages) Resolve(ctx context.Context, st *state.State, name, auth string) (*clusterpb.ResolvedImage, error) {
	checker, canCheck := r.current.(interface {
		CheckAvailable(ctx context.Context, s *state.State, ref, auth string) error
	})
	for _, s := range r.definition.GetObjects().GetServices() {
		recorded := pod.Resolved(r.definition.GetImages()[s.GetSpec().GetName()].GetImages(), name)
		if recorded.GetPinned() != "" && (!canCheck || checker.CheckAvailable(ctx, st, recorded.GetPinned(), auth) == nil) {
			return recorded, nil
		}
	}
	return r.current.Resolve(ctx, st, name, auth)
}
