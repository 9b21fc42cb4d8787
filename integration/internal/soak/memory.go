package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// growth is the maximum factor by which the daemons' memory may grow from the second quarter of the run to the last. In
// a run shorter than warmUpTime the daemons are still warming up, so warmUpGrowth applies instead.
const (
	growth       = 1.10
	warmUpGrowth = 1.50
	warmUpTime   = 20 * time.Minute
)

// memory records the daemons' total memory after each action, in bytes.
type memory struct{ samples []int64 }

func (m *memory) sample(t *testing.T, all []*nodes.Node) {
	t.Helper()
	var sum int64
	for _, n := range all {
		p, err := n.Process("muster", "daemon")
		if err != nil {
			t.Fatal(err)
		}
		rss, err := p.RSS()
		if err != nil {
			t.Fatal(err)
		}
		sum += rss
	}
	m.samples = append(m.samples, sum)
}

// checkGrowth compares the second quarter of the run with the last.
func (m *memory) checkGrowth(t *testing.T, length time.Duration) {
	t.Helper()
	most := growth
	if length < warmUpTime {
		most = warmUpGrowth
	}
	quarter := len(m.samples) / 4
	if quarter == 0 {
		t.Logf("%d samples are too few to check memory growth", len(m.samples))
		return
	}
	was, is := median(m.samples[quarter:2*quarter]), median(m.samples[len(m.samples)-quarter:])
	t.Logf("total memory of the daemons: %d MiB, then %d MiB", was>>20, is>>20)
	if float64(is) > most*float64(was) {
		t.Errorf("memory of the daemons grew from %d MiB to %d MiB: %v", was>>20, is>>20, m.samples)
	}
}

func median(of []int64) int64 {
	sorted := slices.Sorted(slices.Values(of))
	return sorted[len(sorted)/2]
}
