package story

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// JoinLab is a rack whose second node joins the cluster of the first.
type JoinLab struct {
	*fleet.Fleet
	T               *testing.T
	Manager, Joiner *nodes.Node
}

// Command returns the arguments of the join command that the manager prints.
func (l JoinLab) Command(role string, flags ...string) []string {
	l.T.Helper()
	words := strings.Fields(l.Manager.MustMuster("swarm", "join-token", role))
	return slices.Concat(words[slices.Index(words, "swarm"):][:5], flags)
}

// Drop replaces the firewall of a node with one rule.
func (l JoinLab) Drop(on *nodes.Node, match string) {
	l.T.Helper()
	HostShell(l.T, &on.Namespace, "nft 'add table inet fw; delete table inet fw; table inet fw { chain in { type filter hook input priority 0; "+match+" drop; }; }'")
}

// AwaitNodes waits until the manager's node list matches want.
func (l JoinLab) AwaitNodes(want string) {
	l.T.Helper()
	l.Eventually("the nodes to be "+want, fleet.Converge, func() error {
		got := strings.Fields(l.Manager.MustMuster("node", "ls", "--format", "{{.Status}}/{{.Availability}}"))
		if slices.Sort(got); strings.Join(got, " ") != want {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

// CheckUndone runs a join that fails, and checks that it has changed neither the host nor the node list.
func (l JoinLab) CheckUndone(join func()) {
	l.T.Helper()
	before := l.Joiner.Inventory()
	join()
	l.AwaitNodes("Ready/Active")
	l.Eventually("the host to be as before", fleet.Converge, func() error {
		after := l.Joiner.Inventory()
		if added, removed := after.Minus(before), before.Minus(after); len(added)+len(removed.OfTasks()) > 0 {
			return fmt.Errorf("added:\n%s\nremoved:\n%s", added, removed)
		}
		return nil
	})
}
