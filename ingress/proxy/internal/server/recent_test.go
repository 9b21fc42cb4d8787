package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/route/routestats"
)

func TestOnlyTheLastRequestsOfATaskCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(backendKey{task: "t"})
		r := &route{backends: []*backend{b}}
		for range 2 * maxRecent {
			b.recent.add(outcomeServed)
		}
		b.recent.add(outcomeFailed)
		b.recent.add(outcomeNone)
		if got := r.taskOutcomes()["t"]; got.GetFailed() != 1 || got.GetServed() != maxRecent-1 {
			t.Errorf("got %v", got)
		}
		time.Sleep(routestats.RecentWindow + time.Second)
		if got := r.taskOutcomes(); len(got) != 0 {
			t.Errorf("after the window: %v", got)
		}
	})
}
