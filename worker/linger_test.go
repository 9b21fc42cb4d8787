package worker

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestAwaitDNS(t *testing.T) {
	const linger, elapsed = 8 * time.Second, 3 * time.Second
	for name, tt := range map[string]struct {
		change func(*Worker)
		want   time.Duration
	}{
		"published":  {func(*Worker) {}, linger - elapsed},
		"no setting": {func(w *Worker) { w.desired.settings = nil }, 0},
		"alone":      {func(w *Worker) { w.desired.peers = nil }, 0},
		"no session": {func(w *Worker) { w.sessionEnded = nil }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &Worker{sessionEnded: make(chan struct{}), desired: &desiredState{
				peers: map[string]*peer{"b": {}}, settings: &dispatchpb.Settings{DnsLinger: durationpb.New(linger)},
			}}
			tt.change(w)
			start := time.Now()
			w.AwaitDNS(t.Context(), start.Add(-elapsed))
			if got := time.Since(start); got < tt.want || got >= tt.want+evacuationPeriod {
				t.Errorf("%s: waited %s, want %s", name, got, tt.want)
			}
		})
	}
}
