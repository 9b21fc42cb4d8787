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
