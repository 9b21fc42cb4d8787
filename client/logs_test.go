package client

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	logspb "github.com/muster/muster/proto/logs/v1"
)

// The requested range may already be complete when a manager is lost.
func TestResumeStopsAtUntilTime(t *testing.T) {
	at := time.Unix(100, 0)
	for until, want := range map[time.Duration]bool{0: false, 1: true, time.Second: true} {
		o := &logspb.LogOptions{Until: timestamppb.New(at.Add(until))}
		if got := resumeAfter(o, at); got != want {
			t.Errorf("until %v after the last line: resumes = %v, want %v", until, got, want)
		}
	}
	o := &logspb.LogOptions{Tail: 3}
	if !resumeAfter(o, at) || o.GetTail() != -1 || !o.GetSince().AsTime().Equal(at.Add(1)) {
		t.Errorf("resumed with options %v", o)
	}
}
