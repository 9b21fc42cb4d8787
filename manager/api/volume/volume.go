// Package volume implements the API for volumes. It covers volumes that users created or updated,
// and volumes that nodes created because a service referenced them.
package volume

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/internal/retained"
	"github.com/muster/muster/manager/internal/volume/copies"
	"github.com/muster/muster/manager/internal/volume/failover"
	"github.com/muster/muster/manager/internal/volume/standby"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/page"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// snapshotWait limits how long a lost node that is not marked down yet can delay the list of a volume's copies.
const snapshotWait = 2 * time.Second

// Server implements VolumeService.
type Server struct {
	controlpb.UnimplementedVolumeServiceServer

	Store once.Store
	// Objections returns the reasons why a node could not take one more task of svc, ignoring the
	// location of its volumes.
	Objections func(st *state.State, svc *clusterpb.Service, n *clusterpb.Node, now time.Time) []string
	// Grantors reports the leases of volumes.
	Grantors standby.Grantors
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
}

var _ controlpb.VolumeServiceServer = (*Server)(nil)

// ListVolumes returns every named volume, a page at a time.
func (s *Server) ListVolumes(_ context.Context, r *controlpb.ListVolumesRequest) (*controlpb.ListVolumesResponse, error) {
	p, err := page.Of("volumes", r)
	if err != nil {
		return nil, err
	}
	st := s.Store.State()
	resp, withUsers, withObstacles := &controlpb.ListVolumesResponse{}, usersOf(st), obstaclesOf(st)
	resp.Volumes, resp.NextPageToken = page.Cut(p, slices.Values(Names(st, func(*clusterpb.VolumeSpec) bool { return true })),
		func(name string) string { return name }, func(name string) *controlpb.VolumeView { return withObstacles(withUsers(view(st, name))) })
	needed := retained.Volumes(st)
	for _, v := range resp.GetVolumes() {
		v.KeptForRollback = len(v.GetServices()) == 0 && needed[v.GetVolume().GetId()]
	}
	return resp, nil
}

// GetVolume returns a volume, the nodes that store it, and its users.
func (s *Server) GetVolume(ctx context.Context, r *controlpb.GetVolumeRequest) (*controlpb.GetVolumeResponse, error) {
	st := s.Store.State()
	v, err := findWithUsers(st, r.GetName())
	if err != nil {
		return nil, err
	}
	resp := &controlpb.GetVolumeResponse{Volume: obstaclesOf(st, v.GetVolume().GetId())(v)}
	var found *nodepb.ListVolumeSnapshotsResponse
	var writes map[string]*timestamppb.Timestamp
	if r.GetSnapshots() {
		ctx, cancel := context.WithTimeout(ctx, snapshotWait)
		defer cancel()
		var query sync.WaitGroup
		query.Go(func() { writes = s.lastWrites(ctx, st, r.GetName()) })
		found, _ = s.ListVolumeSnapshots(ctx, &nodepb.ListVolumeSnapshotsRequest{Name: r.GetName()}) // a partial list is valid
		query.Wait()
	}
	if r.GetCopies() || r.GetSnapshots() {
		resp.Copies = copies.ListWithWrites(failover.At(st, time.Now()), r.GetName(), found.GetSnapshots(), writes)
	}
	return resp, nil
}

// lastWrites queries the time of each copy's last write, by node ID. A volume's only copy needs no comparison.
func (s *Server) lastWrites(ctx context.Context, st *state.State, name string) map[string]*timestamppb.Timestamp {
	holders, writes := state.VolumeHolders(st, name), make(map[string]*timestamppb.Timestamp)
	if v, _ := st.Volume(name); len(holders) < 2 && len(v.GetCopies()) == 0 {
		return nil
	}
	for _, n := range slices.DeleteFunc(holders, lifecycle.Down) {
		_ = s.onNode(n, func(node nodepb.VolumeDataServiceClient) error { // on failure, the list has an estimate
			resp, err := node.GetLastWrite(ctx, &nodepb.GetLastWriteRequest{Name: name})
			writes[n.GetId()] = resp.GetAt()
			return err
		})
	}
	return writes
}

// withWarnings adds the warnings about a standby or the service of a backup test, if the written labels set one.
func (s *Server) withWarnings(v *controlpb.VolumeView, written map[string]string) *controlpb.VolumeView {
	if written[policy.StandbyLabel] != "" || policy.FailsOver(written) {
		v.Warnings = append(v.Warnings, standby.Warnings(failover.At(s.Store.State(), time.Now()), v.GetVolume().GetId())...)
	}
	setsAge := written[policy.FailoverMaxAgeLabel]+written[policy.FailoverAfterLabel]+written[policy.IntervalLabel]+written[policy.StandbyLabel] != ""
	if age := policy.AgeWarning(v.GetProtection()); setsAge && age != "" {
		v.Warnings = append(v.Warnings, "volume "+v.GetVolume().GetId()+": "+age)
	}
	if st, name, wanted := s.Store.State(), v.GetVolume().GetId(), written[policy.TestServiceLabel]; wanted != "" {
		if _, _, err := TestedService(st, name, wanted, state.SoleVolumeHolder(st, name)); err != nil {
			v.Warnings = append(v.Warnings, "volume "+name+": "+err.Error())
		}
	}
	return v
}

// CreateVolume stores the spec from which nodes create a volume.
func (s *Server) CreateVolume(ctx context.Context, r *controlpb.CreateVolumeRequest) (*controlpb.CreateVolumeResponse, error) {
	var review admit.Result
	v, err := once.Write[*controlpb.VolumeView]{
		Review: &review,
		Decide: func(*state.State) (*raftpb.Change, error) {
			change := state.CreateVolume(r.GetSpec(), r.GetPolicy())
			change.GetCreateVolume().DockerForm = r.GetDockerForm()
			return change, cmp.Or(spec.ValidateVolume(r.GetSpec()), spec.ValidateVolumePolicy(r.GetSpec(), r.GetPolicy()))
		},
		Answer: func(st *state.State, _ string) (*controlpb.VolumeView, error) {
			return findWithUsers(st, r.GetSpec().GetName())
		},
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	v.Warnings = append(v.Warnings, review.Warnings(admit.Command)...)
	return &controlpb.CreateVolumeResponse{Volume: s.withWarnings(v, r.GetSpec().GetLabels())}, nil
}

// UpdateVolume changes labels, availability and scope.
func (s *Server) UpdateVolume(ctx context.Context, r *controlpb.UpdateVolumeRequest) (*controlpb.UpdateVolumeResponse, error) {
	var review admit.Result
	v, err := once.Write[*controlpb.VolumeView]{
		Review: &review,
		Decide: func(st *state.State) (*raftpb.Change, error) {
			v, err := find(st, r.GetName())
			if err != nil {
				return nil, err
			}
			next := &clusterpb.VolumeSpec{Name: r.GetName(), Labels: make(map[string]string)}
			maps.Copy(next.GetLabels(), v.GetVolume().GetSpec().GetLabels())
			for _, key := range r.GetRemoveLabels() {
				delete(next.GetLabels(), key)
			}
			maps.Copy(next.GetLabels(), r.GetAddLabels())
			update := &raftpb.UpdateVolume{
				Name: r.GetName(), Version: v.GetVolume().GetVersion(), Labels: next.GetLabels(),
				Availability: cmp.Or(r.GetAvailability(), volume.Availability(v.GetVolume())), Release: releases(st, r),
			}
			if scope := r.GetScope(); scope != clusterpb.VolumePolicy_SCOPE_UNSPECIFIED && scope != v.GetVolume().GetPolicy().GetScope() {
				update.Scope, err = &scope, CheckScope(st, v.GetVolume(), scope)
			}
			return state.UpdateVolume(update), cmp.Or(text.Check(r), spec.ValidateVolume(next), err)
		},
		Answer: findWithUsers,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	warnings := append(review.Warnings(admit.Command), releaseWarnings(s.Store.State(), r)...)
	return &controlpb.UpdateVolumeResponse{Volume: s.withWarnings(v, r.GetAddLabels()), Warnings: warnings}, nil
}

// RemoveVolume removes an unused volume from its nodes.
func (s *Server) RemoveVolume(ctx context.Context, r *controlpb.RemoveVolumeRequest) (*controlpb.RemoveVolumeResponse, error) {
	if err := CheckContainers(ctx, s.Store.State(), s.Node, r.GetName()); err != nil {
		return nil, err
	}
	return once.Write[*controlpb.RemoveVolumeResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			_, err := find(st, r.GetName())
			inUse := len(st.VolumeUsers()[r.GetName()]) > 0 // force does not help then, and the write reports it
			if err == nil && !inUse && !r.GetForce() {
				err = CheckHeld(ctx, st, s.Node, r.GetName())
			}
			return state.RemoveVolume(r.GetName()), err
		},
		Answer: func(st *state.State, _ string) (*controlpb.RemoveVolumeResponse, error) {
			resp := &controlpb.RemoveVolumeResponse{}
			for _, h := range view(st, r.GetName()).GetHolders() {
				if h.GetDown() {
					resp.Down = append(resp.Down, h.GetHostname())
				}
			}
			return resp, nil
		},
	}.Do(ctx, s.Store)
}
