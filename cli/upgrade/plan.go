package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"text/tabwriter"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

// parallelChecks is how many nodes are checked concurrently.
const parallelChecks = 16

// compareUpgradeOrder sorts nodes in upgrade order: first a partly upgraded node, then workers, then
// followers, and the leader last.
func compareUpgradeOrder(a, b *controlpb.NodeView) int {
	rank := func(v *controlpb.NodeView) int {
		n := v.GetNode()
		return slices.Index([]bool{drainedByUpgrade(n), n.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER, !v.GetLeader(), true}, true)
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(lifecycle.NodeName(a.GetNode()), lifecycle.NodeName(b.GetNode())))
}

// step is the plan for one node.
type step struct {
	node           *clusterpb.Node
	drain, restart bool
	// noDrain is the reason why a requested drain is skipped.
	noDrain string
}

// String describes the step in the plan.
func (s step) String() string {
	switch {
	case !s.restart && drainedByUpgrade(s.node):
		return "reactivate"
	case !s.restart:
		return "none"
	case s.drain:
		return "drain, restart"
	case s.noDrain != "":
		return "restart without a drain: " + s.noDrain
	}
	return "restart"
}

// plan returns the step for a node, or an error if the upgrade cannot continue.
func (u *upgrader) plan(ctx context.Context, n *clusterpb.Node) (step, error) {
	s := step{node: n, restart: n.GetDescription().GetVersion() != u.version}
	// The upgrade may fix an unhealthy node, so a node that will be restarted does not have to be ready. It only has to
	// be reachable.
	if err := checkReady(n); err != nil && (!s.restart || lifecycle.Down(n)) {
		return s, err
	}
	if !s.restart {
		return s, nil
	}
	p, err := u.programs.GetProgram(call.To(ctx, n.GetId()), &upgradepb.GetProgramRequest{})
	switch {
	case err != nil:
		return s, err
	case u.dryRun && u.installs: // the release is not installed yet
	case p.GetInstalled() == nil:
		return s, errors.New(p.GetInstalledError())
	case p.GetInstalled().GetVersion() != u.version:
		return s, fmt.Errorf("it has version %s installed, but this manager has %s", p.GetInstalled().GetVersion(), u.version)
	}
	if u.noDrain || drainedByUpgrade(n) {
		s.drain = !u.noDrain
		return s, nil
	}
	s.noDrain, err = u.reasonNotToDrain(ctx, n)
	s.drain = s.noDrain == ""
	return s, err
}

// showPlan checks all nodes before any is touched, and prints a line for each.
func (u *upgrader) showPlan(ctx context.Context, views []*controlpb.NodeView) error {
	steps, errs := make([]step, len(views)), make([]error, len(views))
	var g errgroup.Group
	g.SetLimit(parallelChecks)
	for i, v := range views {
		g.Go(func() error {
			steps[i], errs[i] = u.plan(ctx, v.GetNode())
			return ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	var blocked error
	table := tabwriter.NewWriter(u.env.Out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NODE\tRUNNING\tTARGET\tACTION")
	for i, s := range steps {
		action := s.String()
		if errs[i] != nil {
			action = "blocked: " + command.Text(errs[i])
			blocked = cmp.Or(blocked, fmt.Errorf("node %s is %s; fix that, or specify the nodes to upgrade", lifecycle.NodeName(s.node), action))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", lifecycle.NodeName(s.node), command.Printable(s.node.GetDescription().GetVersion()), u.version, command.Printable(action))
	}
	return cmp.Or(table.Flush(), blocked)
}
