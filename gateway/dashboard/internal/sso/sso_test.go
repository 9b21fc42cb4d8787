package sso

import (
	"strconv"
	"testing"
	"time"
)

func TestPendingFlowsAreLimited(t *testing.T) {
	var flows Flows
	for i := range maxPending + 1 {
		flows.add(&Flow{Attempt: Attempt{Browser: "b"}, state: strconv.Itoa(i), expires: time.Now().Add(Lifetime)})
	}
	if flows.Take("0", "b") != nil || flows.Take("1", "b") == nil {
		t.Error("the oldest flow, and no other, must be evicted")
	}
}
