package agent

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestSuspendedWorkerKeepsItsSession resumes a worker that has not read the manager's responses yet.
func TestSuspendedWorkerKeepsItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newHeartbeater(new(sender), time.Second)
		defer p.beat.Stop()
		time.Sleep(time.Minute)
		for i := range maxMissedHeartbeats {
			if err := p.send(); err != nil {
				t.Fatalf("heartbeat %d: %v", i+1, err)
			}
		}
		if p.send() == nil {
			t.Error("the session stayed open after three missed heartbeat responses")
		}
	})
}

func TestHeartbeatsOfSmallClustersShareWakeUps(t *testing.T) {
	const start = 100 * time.Millisecond // after a whole second
	for period, want := range map[time.Duration][]time.Duration{
		time.Second:     {start + time.Second, 2 * time.Second, 3 * time.Second},
		2 * time.Second: {start + 2*time.Second, start + 4*time.Second, start + 6*time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			origin := time.Now()
			time.Sleep(start)
			p := newHeartbeater(new(sender), period)
			defer p.beat.Stop()
			for _, due := range want {
				if at := (<-p.beat.C).Sub(origin); at != due {
					t.Errorf("with a period of %v, a heartbeat was due at %v, want %v", period, at, due)
				}
				if err := p.send(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
