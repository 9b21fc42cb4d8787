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

// compare is like compareCold, after one round of each contender to warm up.
func compare(b *testing.B, n int, peer contender, others ...contender) {
	b.Helper()
	for _, c := range append([]contender{peer}, others...) {
		c.round(func(_ string, f func()) { f() })
	}
	compareCold(b, n, peer, others...)
}

// compareCold runs n rounds of each contender per benchmark iteration, or one round with -short. The order rotates,
// because a round can leave work in the background. For each phase, it reports the medians, and each contender's ratio
// to the baseline, which is the "peer" argument.
func compareCold(b *testing.B, n int, peer contender, others ...contender) {
	b.Helper()
	if testing.Short() {
		n = 1
	}
	order := append([]contender{peer}, others...)
	took := map[string]map[string][]time.Duration{}
	for _, c := range order {
		took[c.name] = map[string][]time.Duration{}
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
}
