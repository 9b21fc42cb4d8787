package task

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/proto/lifecycle"
)

func TestPauseWaitsForPacedUpdates(t *testing.T) {
	for size, want := range map[int]time.Duration{3: time.Second, 564: 2 * time.Second, 5000: 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.size = size
			n.run(n.fake, web(lifecycle.Running), assigned)
			defer n.stop()
			n.want("accepted preparing ready starting running")
			start := time.Now()
			if err := SetPaused(t.Context(), n.ctl, true); err != nil || time.Since(start) != want {
				t.Errorf("%d nodes: frozen after %v with error %v, want %v", size, time.Since(start), err, want)
			}
		})
	}
}
