package service

import (
	"cmp"
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/image/logins"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/task/spreading"
	"github.com/muster/muster/internal/task/undo"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// UpdateService replaces a service's spec and starts a rolling update of the tasks that differ from the new spec. In a
// dry run it only returns the plan.
func (s *Server) UpdateService(ctx context.Context, r *controlpb.UpdateServiceRequest) (*controlpb.UpdateServiceResponse, error) {
	var (
		unresolved []string
		w          written
		slots      []*controlpb.PlannedSlot
		err        error
	)
	decide := func(st *state.State) (*raftpb.Change, error) {
		_, put, err := s.next(ctx, st, r, &unresolved)
		return state.PutService(put), err
	}
	if r.GetPlan() {
		w, slots, err = s.plan(ctx, r.GetService(), decide)
	} else {
		w, err = s.write(ctx, r.GetVersion() != 0, decide)
	}
	if err != nil {
		return nil, err
	}
	all := s.warnings(ctx, w, unresolved...)
	return &controlpb.UpdateServiceResponse{Service: w.service, Plan: slots, Warnings: warning.Texts(all), WarningDetails: all}, nil
}

// plan returns the service after an update, and the update's effect on each slot.
func (s *Server) plan(ctx context.Context, ref string, decide func(*state.State) (*raftpb.Change, error)) (written, []*controlpb.PlannedSlot, error) {
	st, review := s.Store.State(), admit.Result{}
	after, err := once.Write[string]{Decide: authz.WithImageCheck(ctx, s.Images, decide), Review: &review}.Try(ctx, st)
	if err != nil {
		return written{}, nil, err
	}
	svc, _ := lookup.Service(st, ref) // cannot fail: decide has already found the service
	next, _ := after.Service(svc.GetId())
	return written{credential.Redact(next), review}, s.Preview(st, svc, next), nil
}

// next returns the current service, and the change that replaces its spec.
func (s *Server) next(
	ctx context.Context, st *state.State, r *controlpb.UpdateServiceRequest, unresolved *[]string,
) (svc *clusterpb.Service, put *raftpb.PutService, err error) {
	if svc, err = find(st, r.GetService(), r.GetVersion()); err != nil {
		return nil, nil, err
	}
	want, files := proto.CloneOf(r.GetSpec()), withAddedFiles(st, svc, r.GetAddedFiles())
	if err := SettleWithFiles(st, svc, files, want); err != nil {
		return nil, nil, err
	}
	if err := autoscale.ValidateChange(svc, want); err != nil {
		return nil, nil, err
	}
	TakeLogin(want, svc, r.GetLoginFrom())
	KeepCredentials(want, svc.GetSpec())
	if r.GetRemoveLogins() {
		logins.RemoveStored(want, r.GetSpec())
	}
	images, err := s.imagesFor(ctx, st, svc, want, r, unresolved)
	if err != nil {
		return nil, nil, err
	}
	put = &raftpb.PutService{
		Id: svc.GetId(), Version: svc.GetVersion(), Spec: want, Images: images, Restarts: svc.GetRestarts(), DockerForm: r.GetDockerForm(),
	}
	if !file.Same(files, svc.GetFiles()) {
		put.Files = files
	}
	if r.GetForce() {
		put.Restarts = rollout.NextRestart(svc)
	}
	return svc, put, nil
}

// Settle normalizes the network references in a user's spec, and rejects a spec that could never
// run. svc is the current service, or nil for a new one.
func Settle(st *state.State, svc *clusterpb.Service, want *clusterpb.ServiceSpec) error {
	return SettleWithFiles(st, svc, svc.GetFiles(), want)
}

// SettleWithFiles is like [Settle] for a write that selects revisions of secrets and configs.
func SettleWithFiles(st *state.State, svc *clusterpb.Service, files []*clusterpb.ResolvedFile, want *clusterpb.ServiceSpec) error {
	if cmp.Or(oneoff.Source(want), oneoff.Source(pod.Main(want.GetTask())), oneoff.Source(svc.GetSpec())) != "" {
		return errtext.Invalidf(`the label %s is reserved for the jobs of "muster service run", which cannot be changed`, oneoff.Label)
	}
	if err := nameNetworks(st, want); err != nil {
		return err
	}
	if err := cmp.Or(spec.ValidateService(want), spreading.Validate(want)); err != nil {
		return err
	}
	if err := checkDependencies(st, want); err != nil {
		return err
	}
	if err := checkPlacementFormat(st.Cluster(), want.GetTask().GetPlacement()); err != nil {
		return err
	}
	if err := checkFiles(st, files, want); err != nil || svc == nil {
		return err
	}
	if want.GetName() != svc.GetSpec().GetName() {
		return fmt.Errorf("service %s cannot be renamed to %q: %w", svc.GetSpec().GetName(), want.GetName(), errdefs.ErrInvalidArgument)
	}
	return spec.ValidateChange(svc.GetSpec(), want)
}

// KeepCredentials fills in the credentials that are missing from the new spec (next). It copies them from the old
// spec, provided that the images or the log destination are still the same.
func KeepCredentials(next, old *clusterpb.ServiceSpec) {
	credential.Keep(next, old)
	logdriver.KeepCredentials(next.GetTask().GetLog(), old.GetTask().GetLog())
}

// find looks up a service and checks that it has the version that the caller has seen. If the "seen" argument is 0, any
// version matches.
func find(st *state.State, ref string, seen uint64) (*clusterpb.Service, error) {
	svc, err := lookup.Service(st, ref)
	if err != nil {
		return nil, err
	}
	return svc, once.CheckVersion("service "+svc.GetSpec().GetName(), svc.GetVersion(), seen)
}

// ScaleService sets a service's replica count and changes nothing else.
func (s *Server) ScaleService(ctx context.Context, r *controlpb.ScaleServiceRequest) (*controlpb.ScaleServiceResponse, error) {
	w, err := s.edit(ctx, r.GetService(), 0, func(svc *clusterpb.Service, next *raftpb.PutService) error {
		if err := autoscale.CheckScale(svc); err != nil {
			return err
		}
		spec.SetReplicas(next.GetSpec(), r.GetReplicas())
		return spec.ValidateChange(svc.GetSpec(), next.GetSpec())
	})
	if err != nil {
		return nil, err
	}
	all := s.warnings(ctx, w)
	return &controlpb.ScaleServiceResponse{Service: w.service, Warnings: warning.Texts(all), WarningDetails: all}, nil
}

// RollbackService restores an earlier spec. By default, it restores the latest fully rolled out spec of an earlier
// version.
func (s *Server) RollbackService(ctx context.Context, r *controlpb.RollbackServiceRequest) (*controlpb.RollbackServiceResponse, error) {
	var earlier *clusterpb.SpecRecord // stays nil for a repeated request
	w, err := s.edit(ctx, r.GetService(), r.GetVersion(), func(svc *clusterpb.Service, next *raftpb.PutService) (err error) {
		if earlier, err = undo.Target(svc, r.GetTo()); err != nil {
			return err
		}
		next.Spec, next.Images, next.Restarts, next.Files = undo.Spec(svc, earlier), earlier.GetImages(), earlier.GetRestarts(), earlier.GetFiles()
		next.Rollback, next.Message = true, fmt.Sprintf("rollback to number %d requested by the user", earlier.GetNumber())
		takeGroupAlong(ctx, s.Store.State(), svc, next)
		return CheckRollback(ctx, s.Images, s.Store.State(), next)
	})
	if err != nil {
		return nil, err
	}
	w.review.Restored = map[string]*clusterpb.SpecRecord{w.service.GetId(): earlier}
	all := s.warnings(ctx, w)
	return &controlpb.RollbackServiceResponse{Service: w.service, To: earlier.GetNumber(), Warnings: warning.Texts(all), WarningDetails: all}, nil
}

// edit changes a service if it has the version that the caller has seen. If the "seen" argument is 0, any version
// matches. The change callback receives a copy of the spec in its "next" argument.
func (s *Server) edit(
	ctx context.Context, ref string, seen uint64, change func(svc *clusterpb.Service, next *raftpb.PutService) error,
) (written, error) {
	return s.write(ctx, seen != 0, func(st *state.State) (*raftpb.Change, error) {
		svc, err := find(st, ref, seen)
		if err != nil {
			return nil, err
		}
		next := &raftpb.PutService{
			Id: svc.GetId(), Version: svc.GetVersion(), Spec: proto.CloneOf(svc.GetSpec()),
			Images: svc.GetImages(), Restarts: svc.GetRestarts(),
		}
		if err := change(svc, next); err != nil {
			return nil, err
		}
		return state.PutService(next), spec.ValidateService(next.GetSpec())
	})
}
