package schedules

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	stepsPerSchedule = 3
	writesPerStep    = 3
	// workload is the service whose tasks must be running once the cluster is repaired.
	workload = "web"
	// slowWorkload is a service with a single replica that needs slowStart to start.
	slowWorkload = "slow"
	slowStart    = 25 * time.Second
	// recoveryTimeout limits how long a repaired cluster may take to recover fully.
	recoveryTimeout = time.Minute
)

// trial is a cluster that runs a series of fault schedules.
type trial struct {
	*cluster.Cluster
	ctx     context.Context
	nodes   []*cluster.Node // by name
	clients *clients
	deck    []fault  // each fault occurs once before any repeats
	trace   []string // the steps so far
}

// withTrial calls f with a new cluster.
func withTrial(t *testing.T, cfg cluster.Config, f func(*trial)) {
	t.Helper()
	cfg.Faults, cfg.Mixed = true, true
	cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
		tr := &trial{Cluster: c, ctx: ctx}
		for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
			tr.nodes = append(tr.nodes, c.Nodes[name])
		}
		tr.clients = newClients(c, tr.nodes)
		defer func() {
			if c.T().Failed() {
				c.T().Logf("the steps were:\n%s", strings.Join(tr.trace, "\n"))
			}
			tr.repair(tr.nodes...)
			tr.clients.close()
		}()
		f(tr)
	})
}

// schedule accumulates faults under load, repairs everything, and returns any violations.
func (tr *trial) schedule(r *rand.Rand) error {
	for range stepsPerSchedule {
		n := tr.inject(r)
		// Some faults follow each other within a round trip, others after an election.
		length := pick(r, []time.Duration{10 * time.Millisecond, time.Second, 3 * time.Second})
		for range writesPerStep {
			time.Sleep(upTo(r, length/writesPerStep))
			tr.clients.start(tr.ctx, r, n)
		}
		time.Sleep(upTo(r, 3*time.Millisecond)) // the next step hits a write in flight
		if err := tr.Invariants.Check(); err != nil {
			return err
		}
		if r.IntN(2) == 0 {
			tr.notef("%s: repair", n.Name)
			tr.repair(n)
		}
	}
	tr.notef("repair all")
	tr.repair(tr.nodes...)
	err := tr.clients.check(tr.ctx, fork(r))
	return errors.Join(err, tr.await(tr.replicated), tr.Invariants.Check())
}

// inject applies the next fault to the leader or, with equal probability, to a random node. It
// returns the node.
func (tr *trial) inject(r *rand.Rand) *cluster.Node {
	if len(tr.deck) == 0 {
		tr.deck = slices.Clone(faults)
		r.Shuffle(len(tr.deck), func(i, j int) { tr.deck[i], tr.deck[j] = tr.deck[j], tr.deck[i] })
	}
	f, anyNode := tr.deck[0], r.IntN(2) == 0
	tr.deck = tr.deck[1:]
	n := pickWhere(r, tr.nodes, func(n *cluster.Node) bool { return anyNode || n.Faults.Leads() })
	tr.notef("%s: %s (leads: %t)", n.Name, f.name, n.Faults.Leads())
	f.do(step{tr, n, fork(r)})
	return n
}

func (tr *trial) notef(format string, args ...any) {
	tr.trace = append(tr.trace, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

// repair clears the nodes' faults and starts their daemons.
func (tr *trial) repair(nodes ...*cluster.Node) {
	for _, n := range nodes {
		n.Faults.Clear()
		tr.Heal(n)
	}
	for _, n := range nodes {
		tr.Restart(n)
	}
}

// await polls the given function until it returns nil or recoveryTimeout expires. It returns the
// function's last result.
func (tr *trial) await(check func() error) error {
	for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if err := check(); err == nil || time.Since(start) > recoveryTimeout {
			return err
		}
	}
}

// replicated returns nil once every manager has caught up.
func (tr *trial) replicated() error {
	newest := tr.State()
	for _, n := range tr.nodes {
		if s := tr.StateOn(n); s != nil && s.Index < newest.Index {
			return fmt.Errorf("%s is stuck at index %d of %d", n.Name, s.Index, newest.Index)
		}
	}
	return nil
}

// converged returns nil once all nodes are ready in their desired roles and the workloads are
// running.
func (tr *trial) converged() error {
	for n := range tr.State().Nodes() {
		machine, desiredRole := tr.Node(n.GetId()), n.GetSpec().GetRole()
		manages := tr.StateOn(machine) != nil
		switch {
		case n.GetStatus().GetState() != clusterpb.NodeStatus_STATE_READY:
			return fmt.Errorf("%s is still %s", machine.Name, n.GetStatus().GetState())
		case desiredRole != clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED && manages != (desiredRole == clusterpb.NodeRole_NODE_ROLE_MANAGER):
			return fmt.Errorf("%s did not become a %s", machine.Name, desiredRole)
		}
	}
	for _, name := range []string{workload, slowWorkload} { // a service that was not created has no replicas
		if got, want := len(tr.Serving(name)), tr.Service(name).GetSpec().GetReplicated().GetReplicas(); got != int(want) {
			return fmt.Errorf("%d of %d replicas of %s are serving", got, want, name)
		}
	}
	return tr.replicated()
}
