package judge

import (
	"cmp"
	"fmt"
	"slices"

	causes "github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// quorum returns a finding if the managers have no leader, and adds the status of each manager to
// steps.
func (c *Case) quorum(e Evidence, steps *chain) []finding {
	if e.Leader != "" {
		return nil
	}
	var missing []string
	byName := func(a, b string) int { return cmp.Compare(state.NodeName(c.state, a), state.NodeName(c.state, b)) }
	for _, id := range slices.SortedFunc(slices.Values(e.Voters), byName) {
		name, report := state.NodeName(c.state, id), e.Reports[id]
		switch faults := summarize(c.state, name, ownFindings(report.Answer)); {
		case report.Answer == nil:
			missing = append(missing, name)
			steps.addf("quorum", true, "%s: %s", name, report.Failure.GetText())
		case len(faults) > 0 && causes.Explain(faults[0].cause).Disables:
			steps.addf("quorum", true, "%s", faults[0].summary())
		default:
			steps.addf("quorum", false, "%s answers", name)
		}
	}
	self := state.NodeName(c.state, e.Self)
	if len(c.chain) > 0 {
		steps.addf("quorum", false, "the state below is the last that %s received, and may be out of date", self)
	}
	reached, needed := len(e.Voters)-len(missing), len(e.Voters)/2+1
	text := fmt.Sprintf("%s reaches %d of %d managers", self, reached, len(e.Voters))
	if reached >= needed {
		text += ", but has no leader"
	} else {
		text += fmt.Sprintf(" and needs %d; missing: %s", needed, list(missing))
	}
	return []finding{{cause: whypb.Cause_CAUSE_NO_QUORUM, text: text}}
}
