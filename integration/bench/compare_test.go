package bench

import (
	"slices"
	"testing"
	"time"
)

// stopwatch measures one phase of a round.
type stopwatch func(phase string, f func())

// contender is one side of a comparison. Its round function runs one round. Only the phases that this function passes
// to the stopwatch are measured.
type contender struct {
	name  string
	round func(measure stopwatch)
}

// compare runs n rounds of each contender per benchmark iteration, after one round to warm up. The order rotates,
// because a round can leave work in the background. For each phase, compare reports the medians, and each contender's
// ratio to the baseline, which is the "peer" argument. It returns the times by contender and phase.
func compare(b *testing.B, n int, peer contender, others ...contender) map[string]map[string][]time.Duration {
	b.Helper()
	order := append([]contender{peer}, others...)
	took := map[string]map[string][]time.Duration{}
	for _, c := range order {
		took[c.name] = map[string][]time.Duration{}
		c.round(func(_ string, f func()) { f() })
	}
	for b.Loop() {
		for range n {
			for _, c := range order {
				c.round(func(phase string, f func()) { took[c.name][phase] = append(took[c.name][phase], timed(f)) })
			}
			order = slices.Concat(order[1:], order[:1])
		}
	}
	for name, phases := range took {
		for phase, all := range phases {
			middle := median(all)
			b.Logf("%s, %s: median %v, quartiles %v and %v, %d rounds", phase, name, middle, all[len(all)/4], all[len(all)*3/4], len(all))
			b.ReportMetric(middle.Seconds()*1000, phase+"-"+name+"-ms")
			if name != peer.name {
				b.ReportMetric(middle.Seconds()/median(took[peer.name][phase]).Seconds(), phase+"-"+name+"/"+peer.name)
			}
		}
	}
	return took
}
