package samplecmd

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// TestLinesStartWhereAValueChanges gives a service's memory in MiB for each minute of a night. Its CPU is noisy.
func TestLinesStartWhereAValueChanges(t *testing.T) {
	const minutes = 720
	for name, tt := range map[string]struct {
		memory   func(minute int) int
		starts   []int
		maxLines int
	}{
		"steady":   {func(m int) int { return 500 + m%7 }, nil, 1},
		"incident": {func(m int) int { return 100 + 300*count(m >= 200 && m < 205) }, []int{200, 205}, 3},
		"leak":     {func(m int) int { return 100 + max(0, m-299) }, []int{300}, 1 + maxCuts},
		"flapping": {func(m int) int { return 100 + 300*count(m >= 101 && m < 600 && m%2 == 1) }, []int{101, 600}, 1 + maxCuts},
	} {
		s, random := &samplespb.Series{Subject: &samplespb.Subject{Kind: samples.Service}}, rand.New(rand.NewPCG(1, 2))
		for m := range minutes {
			s.Points = append(s.Points, &samplespb.Point{Step: uint32(m), Cores: random.Float32() / 20, MemoryBytes: uint64(tt.memory(m)) * mib})
		}
		h := samples.History{Period: samples.Period{End: time.Time{}.Add(minutes * time.Minute), Step: time.Minute}}
		var starts []int
		for _, l := range lines(h, s, false) {
			starts = append(starts, l.from)
		}
		if len(starts) > tt.maxLines || slices.ContainsFunc(tt.starts, func(m int) bool { return !slices.Contains(starts, m) }) {
			t.Errorf("%s: lines start at %v, want at most %d with %v", name, starts, tt.maxLines, tt.starts)
		}
		if n := len(lines(h, s, true)); n != minutes {
			t.Errorf("%s: %d lines with --step, want %d", name, n, minutes)
		}
	}
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
