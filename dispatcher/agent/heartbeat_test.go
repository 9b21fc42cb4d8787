package agent

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestSuspendedWorkerKeepsItsSession: the manager's responses are still unread when it resumes.
func TestSuspendedWorkerKeepsItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newHeartbeater(new(sender), time.Second)
		defer p.beat.Stop()
		time.Sleep(time.Minute)
		for i := range echoPeriods {
			if err := p.send(); err != nil {
				t.Fatalf("heartbeat %d: %v", i+1, err)
			}
		}
		if p.send() == nil {
			t.Error("the session stayed open after three missed heartbeat responses")
		}
	})
}
