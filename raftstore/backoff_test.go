package raftstore

import (
	"testing"
	"time"
)

func TestElectionBackoff(t *testing.T) {
	b := electionBackoff{base: time.Second}
	for _, step := range []struct {
		name       string
		term       uint64
		hasLeader  bool
		disk, want time.Duration
	}{
		{"start", 7, false, 0, time.Second},
		{"no quorum", 7, false, 0, time.Second},
		{"first election", 8, false, 0, 2 * time.Second},
		{"second election", 9, false, 0, 4 * time.Second},
		{"third election", 10, false, 0, 8 * time.Second},
		{"limit", 11, false, 0, 8 * time.Second},
		{"elected", 11, true, 0, time.Second},
		{"slow disk", 11, true, 500 * time.Millisecond, 4 * time.Second},
		{"hung disk", 11, true, time.Hour, 8 * time.Second},
	} {
		if got := b.next(step.term, step.hasLeader, step.disk); got != step.want {
			t.Errorf("%s: timeout %s, want %s", step.name, got, step.want)
		}
	}
}
