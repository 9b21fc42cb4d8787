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
	// callTimeout bounds a call to a node: a machine that is gone does not refuse.
	callTimeout = 2 * time.Second
	// eventsTimeout bounds a manager's reading of its log.
	eventsTimeout = 15 * time.Second
	// atOnce is how many nodes are called at a time.
	atOnce = 256
	// MaxEvents is how many lost events a preview shows.
	MaxEvents = 20
)

// Dial opens a connection to the control port of the node of an id. It must not wait for
// it to be up.
type Dial func(id, addr string) (*grpc.ClientConn, error)

// Finding is what a node answered.
type Finding struct {
	Node *clusterpb.FormerNode
	// Answer is nil if it gave none; Err says why.
	Answer *recoverypb.ProbeResponse
	Err    error
}

// Survey probes the nodes of a state but self, and then those that they know and the state
// does not. Its findings are in that order.
func Survey(ctx context.Context, st *state.State, self string, dial Dial) []Finding {
	request := &recoverypb.ProbeRequest{LastNodeIndex: st.Cluster().GetLastNodeIndex()}
	probe := func(nodes []*clusterpb.FormerNode) []Finding {
		found := make([]Finding, len(nodes))
		errs := callAll(ctx, dial, nodes, func(ctx context.Context, i int, c recoverypb.SurvivorServiceClient) error {
			answer, err := c.Probe(ctx, request)
			if err == nil {
				text.CleanMessage(answer)
				found[i].Answer = answer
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

// othersOf returns the nodes of a state but self.
func othersOf(st *state.State, self string) (nodes []*clusterpb.FormerNode) {
	for n := range st.Nodes() {
		if d := n.GetDescription(); n.GetId() != self {
			nodes = append(nodes, &clusterpb.FormerNode{Id: n.GetId(), Hostname: d.GetHostname(), Addr: addrOf(n), Manager: n.GetRole() == role.Manager})
		}
	}
	return nodes
}

// addrOf is that of a node's control port, if it ever said.
func addrOf(n *clusterpb.Node) string {
	if addr := n.GetDescription().GetControlAddr(); addr != "" {
		return addr
	}
	return n.GetRaftAddr()
}

// maxName bounds the name of a node or a service that a node tells, in bytes.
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

// callAll makes a call to each node, and returns the errors in the same order.
func callAll(ctx context.Context, dial Dial, nodes []*clusterpb.FormerNode, call func(context.Context, int, recoverypb.SurvivorServiceClient) error) []error {
	errs := make([]error, len(nodes))
	var g errgroup.Group
	g.SetLimit(atOnce)
	for i, n := range nodes {
		g.Go(func() error {
			errs[i] = callOne(ctx, dial, n, callTimeout, func(ctx context.Context, c recoverypb.SurvivorServiceClient) error { return call(ctx, i, c) })
			return nil
		})
	}
	_ = g.Wait() // none fails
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
		return fmt.Errorf("no answer within %s", limit)
	}
	return err
}
