package trafficcheck

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/manager/internal/nodepool"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	trafficpb "github.com/muster/muster/proto/traffic/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxPolled limits the nodes of one round. At most maxKept of them are nodes that had samples in an earlier round.
	// The rest take turns, to find the nodes through which clients enter a large cluster.
	maxPolled, maxKept = 32, 24
	// callTimeout limits a call to a node. A round does not wait that long, but uses a late response in the next round.
	callTimeout = 5 * time.Second
)

// report is a node's response.
type report struct {
	nodeID     string
	samples    []*trafficpb.Sample
	receivedAt time.Time
	err        error
}

// poller collects the samples of one service from the nodes, in successive rounds.
type poller struct {
	serviceID string
	nodes     *nodepool.Pool

	// latest has the last report of each node that had samples. pending has the nodes with a call in progress.
	latest   map[string]report
	pending  map[string]bool
	received chan report
	// lastTurn is the ID of the last node that has had its turn.
	lastTurn string
	calls    sync.WaitGroup
	// measuredAt is when the ports that clients use were last measured.
	measuredAt time.Time
}

func newPoller(serviceID string, nodes *nodepool.Pool) *poller {
	return &poller{serviceID: serviceID, nodes: nodes, latest: make(map[string]report), pending: make(map[string]bool), received: make(chan report, maxPolled)}
}

// poll runs one round. It waits for the responses for at most the given time, so that a dead node delays no verdict.
func (p *poller) poll(ctx context.Context, st *state.State, limit time.Duration) {
	for len(p.received) > 0 {
		p.store(<-p.received)
	}
	awaited := make(map[string]bool)
	for _, n := range p.choose(st) {
		if !p.pending[n.GetId()] {
			p.pending[n.GetId()], awaited[n.GetId()] = true, true
			p.calls.Go(func() { p.call(ctx, n) })
		}
	}
	timeout := time.After(limit)
	for len(awaited) > 0 {
		select {
		case r := <-p.received:
			delete(awaited, r.nodeID)
			p.store(r)
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

// choose returns the nodes for a round.
func (p *poller) choose(st *state.State) (chosen []*clusterpb.Node) {
	var earlier, later []*clusterpb.Node
	for n := range st.Nodes() {
		switch _, kept := p.latest[n.GetId()]; {
		case !lifecycle.Connected(n):
		case kept:
			chosen = append(chosen, n)
		case n.GetId() > p.lastTurn:
			later = append(later, n)
		default:
			earlier = append(earlier, n)
		}
	}
	others := slices.Concat(later, earlier)
	for _, n := range others[:min(len(others), maxPolled-len(chosen))] {
		chosen, p.lastTurn = append(chosen, n), n.GetId()
	}
	return chosen
}

func (p *poller) call(ctx context.Context, n *clusterpb.Node) {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r := report{nodeID: n.GetId()}
	r.err = p.nodes.Call(n, func(conn *grpc.ClientConn) error {
		resp, err := trafficpb.NewResponseServiceClient(conn).SampleResponses(limited, &trafficpb.SampleResponsesRequest{ServiceId: p.serviceID})
		r.samples = slices.Concat(resp.GetSamples(), resp.GetOpen())
		return err
	})
	r.receivedAt = time.Now()
	select {
	case p.received <- r:
	case <-ctx.Done():
	}
}

// store records a report. A node that fails to respond keeps its last samples, which age like any others. If too many
// nodes have samples, the one whose newest sample is the oldest is dropped.
func (p *poller) store(r report) {
	delete(p.pending, r.nodeID)
	if r.err != nil || len(r.samples) == 0 {
		return
	}
	p.latest[r.nodeID] = r
	if len(p.latest) > maxKept {
		quietest := slices.MinFunc(slices.Collect(maps.Values(p.latest)), func(a, b report) int { return a.newest().Compare(b.newest()) })
		delete(p.latest, quietest.nodeID)
	}
}

// newest returns the time of the report's newest sample.
func (r report) newest() time.Time {
	age := r.samples[0].GetAgeMillis()
	for _, s := range r.samples {
		age = min(age, s.GetAgeMillis())
	}
	return r.receivedAt.Add(-time.Duration(age) * time.Millisecond)
}

// responses returns the responses of all nodes by spec version.
func (p *poller) responses(now time.Time) map[uint64][]response {
	byVersion := make(map[uint64][]response)
	for i, r := range slices.Collect(maps.Values(p.latest)) {
		for _, s := range r.samples {
			wait := time.Duration(s.GetWaitMillis()) * time.Millisecond
			byVersion[s.GetSpecVersion()] = append(byVersion[s.GetSpecVersion()], response{
				age: now.Sub(r.receivedAt) + time.Duration(s.GetAgeMillis())*time.Millisecond + wait, wait: wait,
				client: s.GetClient(), resource: s.GetResource(), port: s.GetPort(), status: s.GetStatus(), node: uint32(i),
				failed: s.GetFailed(), rejected: s.GetRejected(), open: s.GetOpen(), abandoned: s.GetAbandoned(),
				static: s.GetStaticFile(),
			})
		}
	}
	return byVersion
}
