package quota

import (
	"testing"
	"time"
)

func TestFailures(t *testing.T) {
	f, now := NewFailures(10, time.Minute), time.Now()
	for range 10 {
		if !f.Allow("10.0.0.1", now) {
			t.Fatal("rejected before the failure limit")
		}
		f.Count("10.0.0.1", now)
	}
	if f.Allow("10.0.0.1", now) {
		t.Error("allowed after too many failures")
	}
	if !f.Allow("10.0.0.2", now) {
		t.Error("an unrelated address was rejected")
	}
	if !f.Allow("10.0.0.1", now.Add(time.Minute)) {
		t.Error("still rejected in the next period")
	}
}
