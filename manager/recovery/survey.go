package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

const (
	// callTimeout is the timeout for a call to a node. It is needed because a dead host does not even refuse the
	// connection.
	callTimeout = 2 * time.Second
	// eventsTimeout limits the time that a manager takes to read its log.
	eventsTimeout = 15 * time.Second
	// maxConcurrentCalls is the number of nodes that are called concurrently.
	maxConcurrentCalls = 256
	// MaxEvents is how many lost events a preview shows.
	MaxEvents = 20
)

// Dial opens a connection to a node's control port. It must return immediately, without waiting for the connection to
// be established.
type Dial func(id, addr string) (*grpc.ClientConn, error)

// Finding is the result of probing a node.
type Finding struct {
	Node *clusterpb.FormerNode
	// Answer is nil if the node did not respond; Err is the reason.
	Answer *recoverypb.ProbeResponse
	Err    error
}

// Survey first probes all nodes in the state except this node (self). The responses may mention nodes that are not in
// the state, and Survey probes those next. The findings are returned in the order of the probes.
func Survey(ctx context.Context, st *state.State, self string, dial Dial) []Finding {
	request := &recoverypb.ProbeRequest{LastNodeIndex: st.Cluster().GetLastNodeIndex()}
	probe := func(nodes []*clusterpb.FormerNode) []Finding {
		found := make([]Finding, len(nodes))
		errs := callAll(ctx, dial, nodes, func(ctx context.Context, i int, c recoverypb.SurvivorServiceClient) error {
			resp, err := c.Probe(ctx, request)
			if err == nil {
				text.CleanMessage(resp)
				found[i].Answer = resp
			}
			return err
		})
		for i := range found {
			found[i].Node, found[i].Err = nodes[i], errs[i]
		}
		return found
	}
	found := probe(othersOf(st, self))
	return append(found, probe(newerNodes(st, found))...)
}

// othersOf returns the nodes of a state except self.
func othersOf(st *state.State, self string) (nodes []*clusterpb.FormerNode) {
	for n := range st.Nodes() {
		if d := n.GetDescription(); n.GetId() != self {
			nodes = append(nodes, &clusterpb.FormerNode{Id: n.GetId(), Hostname: d.GetHostname(), Addr: addrOf(n), Manager: n.GetRole() == role.Manager})
		}
	}
	return nodes
}

// addrOf returns the address of a node's control port, if the node ever reported one.
func addrOf(n *clusterpb.Node) string {
	if addr := n.GetDescription().GetControlAddr(); addr != "" {
		return addr
	}
	return n.GetRaftAddr()
}

// maxName is the maximum length of a node or service name that a node reports, in bytes.
const maxName = 255

func revokedIn(st *state.State) map[string]bool {
	revoked := make(map[string]bool)
	for _, r := range st.Cluster().GetRemovedNodes() {
		revoked[r.GetId()] = true
	}
	return revoked
}

// LostEvents returns the newest events that a manager has logged after an index.
func LostEvents(ctx context.Context, dial Dial, manager *clusterpb.FormerNode, after uint64) (events []*eventspb.Event, err error) {
	err = callOne(ctx, dial, manager, eventsTimeout, func(ctx context.Context, c recoverypb.SurvivorServiceClient) error {
		r, err := c.ListLoggedEvents(ctx, &recoverypb.ListLoggedEventsRequest{After: after})
		events = r.GetEvents()
		return err
	})
	return events, err
}

// callAll calls each node, and returns the errors in the same order.
func callAll(ctx context.Context, dial Dial, nodes []*clusterpb.FormerNode, call func(context.Context, int, recoverypb.SurvivorServiceClient) error) []error {
	errs := make([]error, len(nodes))
	var g errgroup.Group
	g.SetLimit(maxConcurrentCalls)
	for i, n := range nodes {
		g.Go(func() error {
			errs[i] = callOne(ctx, dial, n, callTimeout, func(ctx context.Context, c recoverypb.SurvivorServiceClient) error { return call(ctx, i, c) })
			return nil
		})
	}
	_ = g.Wait() // no goroutine returns an error
	return errs
}

func callOne(ctx context.Context, dial Dial, n *clusterpb.FormerNode, limit time.Duration, call func(context.Context, recoverypb.SurvivorServiceClient) error) error {
	if n.GetAddr() == "" {
		return errors.New("it has never connected")
	}
	conn, err := dial(n.GetId(), n.GetAddr())
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err = call(ctx, recoverypb.NewSurvivorServiceClient(conn)); errdefs.IsDeadlineExceeded(err) {
		return fmt.Errorf("no response within %s", limit)
	}
	return err
}
