package overview

import (
	"fmt"
	"strconv"

	"github.com/muster/muster/gateway/dashboard/internal/node"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// count is a headline figure, such as "3" with the note "of 4".
type count struct {
	Label, Value, Note string
	Tone               ui.Tone
}

// tally counts objects by the tone of their findings.
type tally struct {
	healthy, total int
	byTone         map[ui.Tone]int
}

func (t *tally) add(isHealthy bool, tone ui.Tone) {
	if t.byTone == nil {
		t.byTone = make(map[ui.Tone]int)
	}
	t.byTone[tone]++
	t.total++
	if isHealthy {
		t.healthy++
	}
}

func (t *tally) tone() ui.Tone {
	for _, tone := range []ui.Tone{ui.Bad, ui.Warn} {
		if t.byTone[tone] > 0 {
			return tone
		}
	}
	return ui.Good
}

// silenced must be called only if the findings are known, because an unknown health has the same tone.
func (t *tally) silenced() string {
	if t.byTone[ui.Muted] == 0 {
		return ""
	}
	return fmt.Sprintf(", %d silenced", t.byTone[ui.Muted])
}

func (t *tally) share(label string) count {
	return count{Label: label, Value: strconv.Itoa(t.healthy), Note: fmt.Sprint("of ", t.total), Tone: t.tone()}
}

func counts(all ui.Health, allServices []service.Row, allNodes []node.Row) []count {
	var findings, services, nodes, managers tally
	for _, f := range all.Findings {
		findings.add(false, ui.ToneOf(f))
	}
	for _, row := range allServices {
		services.add(row.IsHealthy(), row.Health.Tone())
	}
	for _, row := range allNodes {
		nodes.add(row.IsHealthy(), row.Health.Tone())
		if row.View.GetNode().GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER {
			continue
		}
		if row.View.GetManager() == controlpb.NodeView_REACHABILITY_REACHABLE {
			managers.add(true, ui.Good)
		} else {
			managers.add(false, row.Health.Tone())
		}
	}
	rated := []count{findingCount(findings), services.share("Services healthy"), nodes.share("Nodes healthy")}
	for i, t := range []tally{findings, services, nodes} {
		if all.Known {
			rated[i].Note += t.silenced()
		} else {
			rated[i].Value, rated[i].Note, rated[i].Tone = "–", "not known yet", ui.Muted
		}
	}
	return append(rated, managers.share("Managers reachable"))
}

func findingCount(t tally) count {
	c := count{Label: "Errors", Value: strconv.Itoa(t.byTone[ui.Bad]), Note: fmt.Sprintf("and %d warnings", t.byTone[ui.Warn]), Tone: ui.Good}
	if t.byTone[ui.Warn] == 1 {
		c.Note = "and 1 warning"
	}
	if t.byTone[ui.Bad] > 0 {
		c.Tone = ui.Bad
	}
	return c
}
