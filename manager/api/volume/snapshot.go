package volume

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/group"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/manager/internal/volume/protect"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// Each node has listTimeout to list its snapshots, and up to maxListings nodes are queried concurrently.
const (
	listTimeout = 10 * time.Second
	maxListings = 32
)

// CreateVolumeSnapshot captures volumes on their node.
func (s *Server) CreateVolumeSnapshot(ctx context.Context, r *nodepb.CreateVolumeSnapshotRequest) (resp *nodepb.CreateVolumeSnapshotResponse, err error) {
	if err := policy.ValidateSnapshot(r); err != nil {
		return nil, err
	}
	st := s.Store.State()
	n, err := holderOf(st, r.GetVolumes(), r.GetNode())
	if err != nil {
		return nil, err
	}
	r = proto.CloneOf(r)
	if !r.GetOnly() {
		groups := state.VolumeGroups
		if !isAdmin(ctx, st) { // the request was not authorized for the volumes of standalone containers
			groups, r.Only = protect.TaskGroups, true
		}
		r.Volumes = group.Of(groups(st, n), r.GetVolumes()...)
	}
	if r.GetMaxPause() == nil {
		r.MaxPause = maxPause(st, r.GetVolumes()...)
	}
	err = s.onNode(n, func(node nodepb.VolumeDataServiceClient) error {
		resp, err = node.CreateVolumeSnapshot(call.WithRequestID(ctx, call.RequestID(ctx)), r)
		return explainOldNode(err)
	})
	locate(resp.GetSnapshots(), n)
	return resp, err
}

// maxPause returns the lowest limit in the policies of volumes, or nil.
func maxPause(st *state.State, names ...string) (limit *durationpb.Duration) {
	policies := state.VolumeProtections(st)
	for _, name := range names {
		if d := policies[name].GetMaxPause(); limit == nil || d != nil && d.AsDuration() < limit.AsDuration() {
			limit = d
		}
	}
	return limit
}

// holderOf is like nodeOf, for several volumes that must be on the same node.
func holderOf(st *state.State, names []string, ref string) (n *clusterpb.Node, err error) {
	for _, name := range names {
		v, err := find(st, name)
		if err != nil {
			return nil, err
		}
		if len(v.GetHolders()) == 0 && ref == "" && checkCopyable(v) == nil {
			return nil, errtext.Preconditionf("no node has a copy of volume %s", name)
		}
		if n, err = nodeOf(st, v, ref); err != nil {
			return nil, err
		}
		ref = n.GetId()
	}
	return n, nil
}

func explainOldNode(err error) error {
	if errdefs.IsNotImplemented(err) {
		return errtext.Preconditionf("its release has no volume snapshots: upgrade the node")
	}
	return err
}

func locate(list []*nodepb.VolumeSnapshot, n *clusterpb.Node) {
	for _, v := range list {
		v.NodeId, v.Hostname = n.GetId(), lifecycle.NodeName(n)
	}
}

// ListVolumeSnapshots queries the nodes that have the volume, or any volume.
func (s *Server) ListVolumeSnapshots(ctx context.Context, r *nodepb.ListVolumeSnapshotsRequest) (*nodepb.ListVolumeSnapshotsResponse, error) {
	nodes, err := nodesToList(s.Store.State(), r)
	if err != nil {
		return nil, err
	}
	resp := s.querySnapshots(ctx, nodes, r.GetName())
	markHeld(s.Store.State(), resp.GetSnapshots())
	if r.GetName() != "" {
		addMismatches(s.Store.State(), r.GetName(), slices.Concat(resp.GetSnapshots(), resp.GetReplaced()))
	}
	return resp, ctx.Err()
}

func addMismatches(st *state.State, name string, list []*nodepb.VolumeSnapshot) {
	if len(list) == 0 {
		return
	}
	running := application.Of(st, name)
	for _, v := range list {
		v.Mismatch = running.MismatchAt("snapshot", v.GetName(), v.GetCreatedAt().AsTime())
	}
}

// querySnapshots lists the snapshots that nodes have of a volume, or of all volumes.
func (s *Server) querySnapshots(ctx context.Context, nodes []*clusterpb.Node, name string) *nodepb.ListVolumeSnapshotsResponse {
	var (
		resp    = nodepb.ListVolumeSnapshotsResponse{SpareBytes: make(map[string]int64)}
		mu      sync.Mutex
		queries errgroup.Group
	)
	queries.SetLimit(maxListings)
	for _, n := range nodes {
		queries.Go(func() error {
			own, err := s.listOn(ctx, n, name)
			mu.Lock()
			defer mu.Unlock()
			resp.Snapshots = append(resp.Snapshots, own.GetSnapshots()...)
			resp.Replaced = append(resp.Replaced, own.GetReplaced()...)
			if spare, reported := own.GetSpareBytes()[""]; reported {
				resp.SpareBytes[n.GetId()] = spare
			}
			if err != nil {
				resp.Unreachable = append(resp.Unreachable, lifecycle.NodeName(n))
			}
			return nil
		})
	}
	_ = queries.Wait() // the response has the failures
	slices.SortStableFunc(resp.GetSnapshots(), policy.CompareSnapshots)
	slices.SortStableFunc(resp.GetReplaced(), policy.CompareSnapshots)
	slices.Sort(resp.GetUnreachable())
	return &resp
}

func nodesToList(st *state.State, r *nodepb.ListVolumeSnapshotsRequest) ([]*clusterpb.Node, error) {
	switch _, err := find(st, r.GetName()); {
	case r.GetName() != "" && err != nil:
		return nil, err
	case r.GetNode() != "":
		n, err := lookup.Node(st, r.GetNode())
		return []*clusterpb.Node{n}, err
	case r.GetName() != "":
		return state.VolumeHolders(st, r.GetName()), nil
	}
	return slices.DeleteFunc(slices.Collect(st.Nodes()), func(n *clusterpb.Node) bool { return len(n.GetVolumes()) == 0 }), nil
}

func (s *Server) listOn(ctx context.Context, n *clusterpb.Node, name string) (resp *nodepb.ListVolumeSnapshotsResponse, err error) {
	if lifecycle.Down(n) {
		return nil, errtext.Preconditionf("node %s is down", lifecycle.NodeName(n))
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	err = s.onNode(n, func(node nodepb.VolumeDataServiceClient) error {
		resp, err = node.ListVolumeSnapshots(ctx, &nodepb.ListVolumeSnapshotsRequest{Name: name})
		if errdefs.IsNotImplemented(err) || errdefs.IsNotFound(err) {
			return nil
		}
		return err
	})
	locate(slices.Concat(resp.GetSnapshots(), resp.GetReplaced()), n)
	return resp, err
}

func (s *Server) findSnapshot(ctx context.Context, n *clusterpb.Node, name, ref string) (*nodepb.VolumeSnapshot, error) {
	list, err := s.listOn(ctx, n, name)
	if err != nil {
		return nil, err
	}
	return policy.FindSnapshot(slices.Concat(list.GetSnapshots(), list.GetReplaced()), name, ref)
}

// RemoveVolumeSnapshot deletes a snapshot on its node.
func (s *Server) RemoveVolumeSnapshot(ctx context.Context, r *nodepb.RemoveVolumeSnapshotRequest) (*nodepb.RemoveVolumeSnapshotResponse, error) {
	if err := policy.ValidateVolumes(r.GetVolumes()); err != nil {
		return nil, err
	}
	n, err := holderOf(s.Store.State(), r.GetVolumes(), r.GetNode())
	if err != nil {
		return nil, err
	}
	if !r.GetForce() {
		found, err := s.findSnapshot(ctx, n, r.GetVolumes()[0], r.GetSnapshot())
		if err == nil {
			err = refuseHeld(s.Store.State(), found)
		}
		if err != nil {
			return nil, err
		}
	}
	r = proto.CloneOf(r)
	r.Force = false // the nodes of earlier releases reject the field
	return &nodepb.RemoveVolumeSnapshotResponse{}, s.onNode(n, func(node nodepb.VolumeDataServiceClient) error {
		_, err := node.RemoveVolumeSnapshot(ctx, r)
		return explainOldNode(err)
	})
}
