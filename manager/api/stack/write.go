package stack

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/task/undo"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/api/stack/plan"
	"github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/internal/admit/probe"
	"github.com/muster/muster/manager/internal/kubeowned"
	"github.com/muster/muster/manager/internal/release"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// Apply updates a stack to match its declaration. In a dry run it only returns the plan.
func (s *Server) Apply(ctx context.Context, r *controlpb.ApplyRequest) (*controlpb.ApplyResponse, error) {
	images := plan.CacheImages(s.Images)
	report, err := s.write(ctx, r.GetStack(), r.GetPlan(), func(st *state.State) (*plan.Plan, error) {
		return plan.Apply(ctx, st, images, r)
	})
	if err != nil {
		return nil, err
	}
	return &controlpb.ApplyResponse{Plan: report}, nil
}

// RollbackStack applies an earlier revision again.
func (s *Server) RollbackStack(ctx context.Context, r *controlpb.RollbackStackRequest) (*controlpb.RollbackStackResponse, error) {
	var to *clusterpb.StackRevision // stays nil for a repeated request
	report, err := s.write(ctx, r.GetStack(), r.GetPlan(), func(st *state.State) (*plan.Plan, error) {
		record, err := find(st, r.GetStack())
		if err != nil {
			return nil, err
		}
		if to, err = release.RollbackTarget(st, record, r.GetTo()); err != nil {
			return nil, err
		}
		p, err := plan.Rollback(ctx, st, r.GetStack(), to, r.GetOnDrift())
		if err != nil {
			return nil, err
		}
		restores := release.StackRollbackWarnings(st, p.After, r.GetStack())
		if !p.Report.GetUnchanged() {
			// The command that restores a job's snapshot replaces the general advice.
			jobs := slices.DeleteFunc(state.StackServices(st, r.GetStack()), func(svc *clusterpb.Service) bool {
				return len(restores) > 0 && len(svc.GetSpec().GetJob().GetSnapshotBefore()) > 0
			})
			p.Report.Warnings = append(undo.JobWarnings(jobs, to.GetCreatedAt().AsTime()), p.Report.GetWarnings()...)
		}
		p.Report.Warnings = append(p.Report.GetWarnings(), restores...)
		return p, service.CheckRollback(ctx, s.Images, st, p.Change.GetChangeStack().GetServices()...)
	})
	if err != nil {
		return nil, err
	}
	record, _ := state.Stack(s.Store.State(), r.GetStack())
	return &controlpb.RollbackStackResponse{Plan: report, To: cmp.Or(to.GetNumber(), stack.Revision(record, report.GetRevision()).GetRollbackTo())}, nil
}

// RestartStack replaces the tasks of a stack's services.
func (s *Server) RestartStack(ctx context.Context, r *controlpb.RestartStackRequest) (*controlpb.RestartStackResponse, error) {
	var review admit.Result
	return once.Write[*controlpb.RestartStackResponse]{
		Review: &review,
		Decide: func(st *state.State) (*raftpb.Change, error) {
			record, err := find(st, r.GetStack())
			if err != nil {
				return nil, err
			}
			return plan.Restart(st, record, r.GetServices())
		},
		Answer: func(st *state.State, _ string) (*controlpb.RestartStackResponse, error) {
			services := s.views(st, plan.Restarted(st, r.GetStack(), r.GetServices()))
			all := review.WarningDetails(admit.Compose)
			return &controlpb.RestartStackResponse{Services: services, Warnings: warning.Texts(all), WarningDetails: all}, nil
		},
	}.Do(ctx, s.Store)
}

// RemoveStack removes a stack, or the objects left over from an earlier removal.
func (s *Server) RemoveStack(ctx context.Context, r *controlpb.RemoveStackRequest) (*controlpb.RemoveStackResponse, error) {
	resp := &controlpb.RemoveStackResponse{}
	return once.Write[*controlpb.RemoveStackResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			change, warnings, err := plan.Remove(st, r.GetStack(), r.GetVolumes())
			if err == nil && len(change.GetRetired()) == 0 {
				_, err = find(st, r.GetStack())
			}
			if err == nil && !r.GetForce() {
				err = volume.CheckRetired(ctx, st, s.Listeners.Node, r.GetStack(), change.GetRetired())
			}
			resp.Removed, resp.Warnings = change.GetRetired(), warnings
			return state.ChangeStack(change), err
		},
		Before: func(ctx context.Context, st *state.State, _ *raftpb.Change) error {
			if s.BeforeRemove == nil {
				return nil
			}
			return s.BeforeRemove(ctx, st, r.GetStack())
		},
		Answer: func(st *state.State, _ string) (*controlpb.RemoveStackResponse, error) {
			resp.Warnings = append(resp.Warnings, s.heldVolumes(ctx, st, resp.GetRemoved())...)
			return resp, nil
		},
	}.Do(ctx, s.Store)
}

// heldVolumesTimeout is short, because an unreachable node must not delay a removal for the sake of a warning.
const heldVolumesTimeout = 500 * time.Millisecond

// heldVolumes returns a warning for each removed volume that a node keeps for its standalone containers.
func (s *Server) heldVolumes(ctx context.Context, st *state.State, removed []*clusterpb.ObjectRef) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, heldVolumesTimeout)
	defer cancel()
	for _, ref := range removed {
		if ref.GetKind() != stack.Volume {
			continue
		}
		if err := volume.CheckContainers(ctx, st, s.Listeners.Node, ref.GetName()); err != nil {
			warnings = append(warnings, "not deleted yet: "+errtext.Line(err))
		}
	}
	return warnings
}

// write builds a plan and, unless onlyPlan is set, applies it idempotently.
func (s *Server) write(ctx context.Context, name string, onlyPlan bool, decide func(*state.State) (*plan.Plan, error)) (*controlpb.StackPlan, error) {
	p := &plan.Plan{Report: &controlpb.StackPlan{}} // stays empty for a repeated request
	var review admit.Result
	addWarnings := func(st *state.State) {
		checks := probe.Checks{Listeners: s.Listeners, Findings: s.Findings.Warnings}
		probed := checks.Warnings(ctx, st, review.Services, state.StackServices(st, name)...)
		p.Report.WarningDetails = append(review.WarningDetails(admit.Compose), probed...)
		p.Report.Warnings = slices.Concat(p.Report.GetWarnings(), warning.Texts(p.Report.GetWarningDetails()))
		p.Report.ToConfirm = append(p.Report.ToConfirm, review.ToConfirm()...)
	}
	w := once.Write[*controlpb.StackPlan]{
		Review: &review,
		Decide: authz.WithImageCheck(ctx, s.Images, func(st *state.State) (_ *raftpb.Change, err error) {
			if err := kubeowned.CheckCompose(st, name); err != nil {
				return nil, err
			}
			if p, err = decide(st); err != nil {
				return nil, err
			}
			recordAuthor(ctx, st, p.Change.GetChangeStack())
			return p.Change, nil
		}),
		Answer: func(st *state.State, revision string) (_ *controlpb.StackPlan, err error) {
			if !p.Report.GetUnchanged() {
				p.Report.Revision, err = strconv.ParseUint(revision, 10, 64)
				record, _ := state.Stack(st, name)
				addOutcome(p.Report, record)
			}
			addWarnings(st)
			return p.Report, err
		},
	}
	if !onlyPlan {
		return w.Do(ctx, s.Store)
	}
	after, err := w.Try(ctx, s.Store.State())
	if err != nil {
		return nil, err
	}
	addWarnings(after)
	return s.preview(review.Before, p), nil
}

// recordAuthor names the caller in the revision that a change adds, if any. A takeover's revision precedes it.
func recordAuthor(ctx context.Context, st *state.State, change *raftpb.ChangeStack) {
	if revisions := change.GetRevisions(); len(revisions) > 0 && feature.RevisionAuthors.In(st.Cluster()) {
		revisions[len(revisions)-1].Author = cmp.Or(call.From(ctx).User, "root")
	}
}

// preview returns the report of a dry run, including the effect on each slot.
func (s *Server) preview(st *state.State, p *plan.Plan) *controlpb.StackPlan {
	for _, o := range p.Report.GetObjects() {
		switch {
		case o.GetAction() == stack.Create:
			o.Object.Id = ""
		case o.GetAction() == stack.Change && o.GetObject().GetKind() == stack.Service:
			svc, _ := st.Service(o.GetObject().GetId())
			next, _ := p.After.Service(o.GetObject().GetId())
			o.Slots = s.Preview(st, svc, next)
		}
	}
	return p.Report
}

// addOutcome completes a report from the stored revision. An earlier attempt of the request may
// have written that revision, with different IDs.
func addOutcome(report *controlpb.StackPlan, record *clusterpb.Stack) {
	written, previous := stack.Revision(record, report.GetRevision()), stack.Revision(record, report.GetRevision()-1)
	planned := make(map[string]*controlpb.PlannedObject)
	for _, o := range report.GetObjects() {
		planned[stack.Name(o.GetObject())] = o
	}
	for _, c := range written.GetChanges() {
		ref := c.GetObject()
		o := planned[stack.Name(ref)]
		if o == nil {
			o = &controlpb.PlannedObject{}
			report.Objects = append(report.Objects, o)
		}
		o.Object, o.Action = ref, c.GetAction()
		specVersion := written.GetRollouts()[ref.GetName()].GetSpecVersion()
		if ref.GetKind() == stack.Service && specVersion != previous.GetRollouts()[ref.GetName()].GetSpecVersion() {
			o.SpecVersion = specVersion
		}
	}
}
