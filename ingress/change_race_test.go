package ingress

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestPacketRacingWithChangeIsRetransmitted covers a connection's first packet that races with an endpoint change in
// the kernel and is not translated. The packet must be dropped so that the client retransmits it. The connection must
// not be refused.
func TestPacketRacingWithChangeIsRetransmitted(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	a := l.task(0, "a")
	l.ports = []Port{{Protocol: unix.IPPROTO_TCP, Published: 8001, Endpoints: []Endpoint{endpoint(a)}}}
	l.apply()
	// Simulate a packet that reaches a load-balancing chain that has no rules yet.
	for _, family := range []string{"ip", "ip6"} {
		l.in(l.nodes[0].netns, "nft", "flush", "chain", family, "muster", "d1_1")
	}
	l.timeout = 500 * time.Millisecond
	for _, addr := range []string{"10.77.0.101:8001", "[fd77::101]:8001"} {
		if got := l.get(l.client, "tcp", addr); got != "timeout" {
			t.Errorf("%s returned %q before it was translated, want no response", addr, got)
		}
	}
	l.timeout = 5 * time.Second
	resp := make(chan string)
	go func() { resp <- l.get(l.client, "tcp", "10.77.0.101:8001") }()
	time.AfterFunc(300*time.Millisecond, func() {
		if err := l.nodes[0].plane.apply(t.Context(), true); err != nil {
			t.Error(err)
		}
	})
	if got := <-resp; !strings.HasPrefix(got, "a saw") {
		t.Errorf("the retransmission got %q", got)
	}
}
