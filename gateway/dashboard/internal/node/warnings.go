package node

import (
	"cmp"
	"slices"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// The maximum number of warnings in a summary of several nodes, and of the nodes named per warning.
const maxWarnings, maxNodesPerWarning = 6, 5

// condition is a problem of a node. Its tone is Bad if the problem prevents the node from taking tasks.
type condition struct {
	Text string
	Tone ui.Tone
}

// conditionsOf returns the problems of a node. For a scoped user, the cluster has already removed their details.
func conditionsOf(v *controlpb.NodeView) []condition {
	d := v.GetNode().GetDescription()
	return conditionsWith(v, d.GetTroubles(), d.GetWarnings())
}

func conditionsWith(v *controlpb.NodeView, troubles, warnings []string) (all []condition) {
	n := v.GetNode()
	add := func(tone ui.Tone, texts ...string) {
		for _, text := range texts {
			all = append(all, condition{human.Printable(text), tone})
		}
	}
	if d := n.GetDescription(); lifecycle.Connected(n) && !d.GetStopping() {
		add(ui.Bad, troubles...)
		add(ui.Warn, warnings...)
		if v.GetManager() == controlpb.NodeView_REACHABILITY_UNREACHABLE {
			add(ui.Warn, "the other managers cannot reach this manager")
		}
		return all
	}
	// Show the node's status instead of its warnings. The node reported them before it disconnected, so they may no
	// longer apply.
	status := StatusOf(v)
	if message := n.GetStatus().GetMessage(); message != "" {
		status.Text += ": " + message
	}
	add(status.Tone, status.Text)
	return all
}

// Warnings lists the problems of nodes, most severe first. The template "node-warnings" renders it.
type Warnings struct {
	Rows []warningRow
	// More counts the problems that are not listed.
	More int
}

// warningRow is a condition with the nodes that have it. More counts the nodes that are not named.
type warningRow struct {
	condition
	Nodes []ui.Link
	More  int
}

// WarningsOf summarizes the problems of nodes. Nodes with the same problem share a row.
func WarningsOf(nodes []Row) Warnings {
	rows := groupConditions(nodes)
	shown := ui.First(maxWarnings, rows)
	return Warnings{Rows: shown, More: len(rows) - len(shown)}
}

// WarningsExcept is like [WarningsOf], but omits the findings that the page already shows for their node or its peer.
func WarningsExcept(nodes []Row, shown func(nodeID, code string) bool) Warnings {
	nodes = slices.Clone(nodes)
	for i, row := range nodes {
		n, causes, omitted := row.View.GetNode(), make(map[clusterpb.Finding_Severity][]string), false
		for _, f := range n.GetDescription().GetFindings() {
			if shown(n.GetId(), f.GetCode()) || shown(f.GetPeerId(), f.GetCode()) {
				omitted = true
			} else {
				causes[f.GetSeverity()] = append(causes[f.GetSeverity()], f.GetCause())
			}
		}
		if omitted {
			nodes[i].conditions = conditionsWith(row.View, causes[clusterpb.Finding_SEVERITY_ERROR], causes[clusterpb.Finding_SEVERITY_WARNING])
		}
	}
	return WarningsOf(nodes)
}

func groupConditions(nodes []Row) (rows []warningRow) {
	index := make(map[condition]int)
	for _, n := range nodes {
		for _, c := range n.conditions {
			if _, ok := index[c]; !ok {
				index[c], rows = len(rows), append(rows, warningRow{condition: c})
			}
			if row := &rows[index[c]]; len(row.Nodes) < maxNodesPerWarning {
				row.Nodes = append(row.Nodes, n.Link)
			} else {
				row.More++
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b warningRow) int { return cmp.Compare(a.Tone, b.Tone) })
	return rows
}
