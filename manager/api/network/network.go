// Package network implements the API for networks.
package network

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/retained"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Server implements NetworkService.
type Server struct {
	controlpb.UnimplementedNetworkServiceServer

	Store once.Store
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
}

var _ controlpb.NetworkServiceServer = (*Server)(nil)

// ListNetworks returns every network with its usage counts, a page at a time.
func (s *Server) ListNetworks(_ context.Context, r *controlpb.ListNetworksRequest) (*controlpb.ListNetworksResponse, error) {
	p, err := page.Of("networks", r)
	if err != nil {
		return nil, err
	}
	st := s.Store.State()
	var needed map[string]bool
	if !r.GetSkipUsage() {
		needed = retained.Networks(st)
	}
	resp := &controlpb.ListNetworksResponse{}
	resp.Networks, resp.NextPageToken = page.Cut(p, lookup.Networks(st), (*clusterpb.Network).GetId, func(n *clusterpb.Network) *controlpb.NetworkView {
		v := &controlpb.NetworkView{Network: n}
		if r.GetSkipUsage() {
			return v
		}
		for range st.ServicesIn(n.GetSpec().GetName()) {
			v.Services++
		}
		v.KeptForRollback = v.GetServices() == 0 && needed[n.GetSpec().GetName()]
		for range st.TasksIn(n.GetId()) {
			v.Tasks++
		}
		for range state.EndpointsIn(st, n.GetId()) {
			v.Tasks++
		}
		return v
	})
	return resp, nil
}

// GetNetwork returns a network and its users.
func (s *Server) GetNetwork(_ context.Context, r *controlpb.GetNetworkRequest) (*controlpb.GetNetworkResponse, error) {
	st := s.Store.State()
	n, err := lookup.Network(st, r.GetNetwork())
	if err != nil {
		return nil, err
	}
	return &controlpb.GetNetworkResponse{Network: n, Users: usersOf(st, n), Containers: containersIn(st, n.GetId())}, nil
}

// usersOf returns the services that reference the network or have tasks in it.
func usersOf(st *state.State, n *clusterpb.Network) []*controlpb.NetworkUser {
	users := make(map[string]*controlpb.NetworkUser)
	for svc := range st.ServicesIn(n.GetSpec().GetName()) {
		users[svc.GetId()] = &controlpb.NetworkUser{ServiceId: svc.GetId(), Name: svc.GetSpec().GetName()}
	}
	for t := range st.TasksIn(n.GetId()) {
		user := users[t.GetServiceId()]
		if user == nil {
			user = &controlpb.NetworkUser{ServiceId: t.GetServiceId(), Name: t.GetServiceName()}
			users[t.GetServiceId()] = user
		}
		user.Tasks = append(user.Tasks, &controlpb.NetworkTask{
			Id: t.GetId(), Name: user.GetName() + "." + pod.Slot(t), Slot: t.GetSlot(), NodeId: t.GetNodeId(), Addresses: network.In(t.GetAttachments(), n.GetId()).GetAddresses(),
		})
	}
	list := make([]*controlpb.NetworkUser, 0, len(users))
	for id, user := range users {
		if svc, ok := st.Service(id); ok {
			user.Virtual = spec.VirtualIn(svc, n.GetId()).GetAddresses()
		}
		slices.SortFunc(user.GetTasks(), func(a, b *controlpb.NetworkTask) int {
			return cmp.Or(cmp.Compare(a.GetSlot(), b.GetSlot()), cmp.Compare(a.GetId(), b.GetId()))
		})
		list = append(list, user)
	}
	slices.SortFunc(list, func(a, b *controlpb.NetworkUser) int {
		return cmp.Or(cmp.Compare(a.GetName(), b.GetName()), cmp.Compare(a.GetServiceId(), b.GetServiceId()))
	})
	return list
}

// RemoveNetwork removes an unused network.
func (s *Server) RemoveNetwork(ctx context.Context, r *controlpb.RemoveNetworkRequest) (*controlpb.RemoveNetworkResponse, error) {
	id, err := once.Write[string]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			n, err := lookup.Network(st, r.GetNetwork())
			if err != nil {
				return nil, err
			}
			return state.DeleteNetwork(n.GetId()), nil
		},
		Answer: once.ID,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.RemoveNetworkResponse{Id: id}, nil
}
