package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/raftstore/state"
)

const (
	// traceTimeout limits the duration of a trace. Each step also has its own limit.
	traceTimeout = 40 * time.Second
	// maxTraced limits both the addresses dialed per name and the tasks checked per address.
	maxTraced = 8
)

// TraceConnection traces a connection from a task to a destination.
func (s *Server) TraceConnection(ctx context.Context, r *controlpb.TraceConnectionRequest) (*controlpb.TraceConnectionResponse, error) {
	to, err := port.ParseDestination(r.GetTo())
	if err != nil {
		return nil, err
	}
	st := s.Store.State()
	from, err := sourceTask(st, r.GetFrom())
	if err != nil {
		return nil, err
	}
	if instead := network.Instead(from.GetSpec()); instead != "" {
		return nil, fmt.Errorf("task %s uses network %s: the cluster does not route its connections: %w", pod.ShortName(from), instead, errdefs.ErrFailedPrecondition)
	}
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()
	nodes := &nodeClients{state: st, connect: s.Node, conns: make(map[string]*grpc.ClientConn)}
	defer nodes.close()
	t, err := runTrace(ctx, st, nodes, from, to)
	if err != nil { // do not wrap err: a wrapped Unavailable error would make clients retry
		return nil, fmt.Errorf("node %s, where %s runs, does not respond: %s: %w", hostOf(st, from.GetNodeId()), pod.ShortName(from), err.Error(), errdefs.ErrFailedPrecondition)
	}
	return &controlpb.TraceConnectionResponse{Steps: t.steps(), Fault: t.fault()}, nil
}

// sourceTask finds the source task. For a service, it returns the starting or running task with the lowest slot.
func sourceTask(st *state.State, ref string) (first *clusterpb.Task, err error) {
	svc, err := lookup.Service(st, ref)
	if errdefs.IsNotFound(err) {
		t, err := lookup.Task(st, ref)
		switch {
		case errdefs.IsNotFound(err):
			return nil, fmt.Errorf("no service or task %q: %w", ref, errdefs.ErrNotFound)
		case err == nil && !isUp(t):
			return nil, fmt.Errorf("task %s is not running: there is nothing to connect from: %w", pod.ShortName(t), errdefs.ErrFailedPrecondition)
		}
		return t, err
	}
	if err != nil {
		return nil, err
	}
	for t := range st.TasksOf(svc.GetId()) {
		if isUp(t) && (first == nil || t.GetSlot() < first.GetSlot()) {
			first = t
		}
	}
	if first == nil {
		return nil, fmt.Errorf("service %s has no running task: there is nothing to connect from: %w", svc.GetSpec().GetName(), errdefs.ErrFailedPrecondition)
	}
	return first, nil
}

func isUp(t *clusterpb.Task) bool {
	return t.GetStatus().GetState() == lifecycle.Starting || t.GetStatus().GetState() == lifecycle.Running
}

// nodeClients holds the connections to the nodes that a trace queries.
type nodeClients struct {
	state   *state.State
	connect func(id, addr string) (*grpc.ClientConn, error)

	mu    sync.Mutex
	conns map[string]*grpc.ClientConn
}

// client returns a client of a node.
func (a *nodeClients) client(id string) (nodepb.TraceServiceClient, error) {
	n, ok := a.state.Node(id)
	if !ok || lifecycle.Down(n) {
		return nil, errors.New("it is down")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conns[id] == nil {
		conn, err := a.connect(id, n.GetDescription().GetControlAddr())
		if err != nil {
			return nil, err
		}
		a.conns[id] = conn
	}
	return nodepb.NewTraceServiceClient(a.conns[id]), nil
}

func (a *nodeClients) close() {
	for _, c := range a.conns {
		_ = c.Close()
	}
}

// runTrace queries the nodes on the route of a connection. It returns an error if the source node
// does not respond.
func runTrace(ctx context.Context, st *state.State, nodes *nodeClients, from *clusterpb.Task, to port.Destination) (*traceResult, error) {
	t := newTraceResult(st, from, to)
	source, err := nodes.client(from.GetNodeId())
	if err != nil {
		return nil, err
	}
	found, err := lookUp(ctx, source, from, to.Host)
	if err != nil {
		return nil, err
	}
	t.lookupFailure = found.GetFailure()
	for _, text := range found.GetAddresses()[:min(maxTraced, len(found.GetAddresses()))] {
		if a, err := netip.ParseAddr(text); err == nil {
			t.dials = append(t.dials, dialResult{addr: a, place: placeOf(st, from, a, to.Port)})
		}
	}
	if len(t.dials) == 0 {
		t.known = unresolvedServiceOf(st, to.Host)
		return t, nil
	}
	var wg sync.WaitGroup
	var remoteNodes []string // the other nodes on the route
	for i := range t.dials {
		s := &t.dials[i]
		wg.Go(func() {
			s.failure = tryDial(ctx, source, from, netip.AddrPortFrom(s.addr, uint16(to.Port.Number)), to.Port.Protocol)
		})
		for j := range s.backends {
			e := &s.backends[j]
			wg.Go(func() { e.queryListeners(ctx, nodes, to.Port.Protocol) })
			if e.nodeID != from.GetNodeId() && !slices.Contains(remoteNodes, e.nodeID) {
				remoteNodes = append(remoteNodes, e.nodeID)
			}
		}
	}
	findings := make([][]string, 1+len(remoteNodes))
	wg.Go(func() { findings[0] = checkRoutes(ctx, nodes, from.GetNodeId(), remoteNodes) })
	for i, id := range remoteNodes {
		t.remoteNodes = append(t.remoteNodes, hostOf(st, id))
		wg.Go(func() { findings[1+i] = checkRoutes(ctx, nodes, id, nil) })
	}
	wg.Wait()
	for i, id := range append([]string{from.GetNodeId()}, remoteNodes...) {
		for _, line := range findings[i] {
			t.findings = append(t.findings, hostOf(st, id)+": "+line)
		}
	}
	return t, nil
}

// lookUp resolves a name as the task's processes do: first the hosts file, then the resolver, then
// the resolver with each search domain.
func lookUp(ctx context.Context, node nodepb.TraceServiceClient, t *clusterpb.Task, host string) (r *nodepb.LookUpNameResponse, err error) {
	if _, err := netip.ParseAddr(host); err == nil {
		return &nodepb.LookUpNameResponse{Addresses: []string{host}}, nil
	}
	for _, line := range t.GetSpec().GetHosts() {
		if addr, name, _ := strings.Cut(line, " "); strings.EqualFold(strings.TrimSpace(name), host) {
			return &nodepb.LookUpNameResponse{Addresses: []string{addr}}, nil
		}
	}
	for _, domain := range append([]string{""}, t.GetSpec().GetDns().GetSearch()...) {
		name := strings.TrimSuffix(host+"."+domain, ".")
		if r, err = node.LookUpName(ctx, &nodepb.LookUpNameRequest{TaskId: t.GetId(), Name: name}); err != nil || len(r.GetAddresses()) > 0 {
			return r, err
		}
	}
	return r, nil
}

// tryDial dials from the task and returns the reason for failure, or "" on success.
func tryDial(ctx context.Context, node nodepb.TraceServiceClient, from *clusterpb.Task, to netip.AddrPort, p clusterpb.Port_Protocol) string {
	r, err := node.TryConnection(ctx, &nodepb.TryConnectionRequest{TaskId: from.GetId(), Address: to.String(), Protocol: p})
	if err != nil {
		return err.Error()
	}
	return r.GetFailure()
}

// queryListeners queries the addresses on which the destination task listens.
func (e *backend) queryListeners(ctx context.Context, nodes *nodeClients, p clusterpb.Port_Protocol) {
	node, err := nodes.client(e.nodeID)
	if err == nil {
		var r *nodepb.FindListenersResponse
		r, err = node.FindListeners(ctx, &nodepb.FindListenersRequest{TaskId: e.taskID, Port: e.port, Protocol: p})
		e.listens = r.GetAddresses()
	}
	if err != nil {
		e.queryErr = err.Error()
	}
}

// checkRoutes returns the problems that a node finds on its routes to other nodes.
func checkRoutes(ctx context.Context, nodes *nodeClients, nodeID string, others []string) []string {
	node, err := nodes.client(nodeID)
	if err != nil {
		return []string{err.Error()}
	}
	r, err := node.CheckWays(ctx, &nodepb.CheckWaysRequest{NodeIds: others})
	if err != nil {
		return []string{err.Error()}
	}
	return r.GetFindings()
}
