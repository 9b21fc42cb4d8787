package trafficcheck

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/manager/internal/routetraffic"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// portPoll is the interval between two measurements of the ports that clients use, and the time limit of one.
const portPoll = time.Second

// needsPorts reports whether the port check of a service's rollout may need the ports that clients use. That is the case
// only if the service has several ports.
func needsPorts(st *state.State, svc *clusterpb.Service) bool {
	if !rollout.IsUnderWay(svc.GetUpdate().GetState()) || !guard.ChecksPorts(svc) || !feature.NarrowGuards.In(st.Cluster()) {
		return false
	}
	for t := range st.TasksOf(svc.GetId()) {
		if t.GetSpecVersion() == svc.GetSpecVersion() && len(listening.Inherited(t)) > 1 {
			return guard.ChangeOf(svc) == guard.NewVersion
		}
	}
	return false
}

// doubtfulPorts returns the ports that a new task misses although it has opened others, and that clients are not known to use.
func doubtfulPorts(st *state.State, svc *clusterpb.Service) (ports []uint32) {
	for t := range st.TasksOf(svc.GetId()) {
		missed := listening.Missed(t)
		if t.GetSpecVersion() == svc.GetSpecVersion() && lifecycle.Wanted(t) && len(missed) > 0 && len(missed) < len(listening.Inherited(t)) {
			ports = listening.Union(ports, missed)
		}
	}
	return listening.Without(ports, svc.GetUpdate().GetUsedPorts())
}

// usedPorts returns the doubtful ports that get connections or requests now, or that a route leads to.
func (p *poller) usedPorts(ctx context.Context, st *state.State, svc *clusterpb.Service) []uint32 {
	if time.Since(p.measuredAt) < portPoll || !needsPorts(st, svc) {
		return nil
	}
	doubtful := doubtfulPorts(st, svc)
	if len(doubtful) == 0 {
		return nil
	}
	p.measuredAt = time.Now()
	used := slices.Concat(routedPorts(st, svc), p.measurePorts(ctx, st))
	// A proxy reuses its connections, which the node of a task cannot always tell from health checks.
	for _, responses := range p.responses(time.Now()) {
		for _, r := range within(responses, time.Since(svc.GetUpdate().GetStartedAt().AsTime())) {
			used = append(used, r.port)
		}
	}
	return listening.Common(doubtful, used)
}

// routedPorts returns the ports of a service's tasks that its routes lead to.
func routedPorts(st *state.State, svc *clusterpb.Service) (ports []uint32) {
	for _, r := range routetraffic.Routes(st, svc) {
		if r.GetRoute().GetRedirectTo() != "" {
			continue
		}
		target := r.GetRoute().GetPort()
		b, _ := state.Balancer(st, r.GetOwnerId())
		for _, p := range b.GetPorts() {
			if p.GetPort() == r.GetRoute().GetPort() && port.IsTCP(p) {
				target = spec.BalancerTarget(p, svc.GetSpec().GetTask())
			}
		}
		ports = append(ports, target)
	}
	return ports
}

// measurePorts queries some nodes of the service's tasks. A node that does not respond reports no port.
func (p *poller) measurePorts(ctx context.Context, st *state.State) []uint32 {
	addresses := make(map[string][]string)
	for t := range st.TasksOf(p.serviceID) {
		if n, _ := st.Node(t.GetNodeId()); lifecycle.TakesConnections(t, n) {
			addresses[n.GetId()] = append(addresses[n.GetId()], network.Addresses(t.GetAttachments())...)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, portPoll)
	defer cancel()
	nodeIDs := slices.Collect(maps.Keys(addresses)) // the order varies, so that a large service's nodes take turns
	found := make([][]uint32, min(len(nodeIDs), maxPolled))
	var calls sync.WaitGroup
	for i := range found {
		n, _ := st.Node(nodeIDs[i])
		calls.Go(func() {
			_ = p.nodes.Call(n, func(conn *grpc.ClientConn) error {
				resp, err := autoscalepb.NewTrafficServiceClient(conn).MeasureTraffic(ctx, &autoscalepb.MeasureTrafficRequest{Addresses: addresses[n.GetId()], Ports: true})
				for _, traffic := range resp.GetTraffic() {
					found[i] = append(found[i], traffic.GetPorts()...)
				}
				return err
			})
		})
	}
	calls.Wait()
	return slices.Concat(found...)
}
