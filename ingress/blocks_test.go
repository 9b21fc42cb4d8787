package ingress

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

// TestBlocks runs a task on n1. n2 receives only an address block that contains the task's address, not the address
// itself. n2 must treat the task like an individually listed task, but only if the block belongs to n1.
func TestBlocks(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a, b := l.task(0, "a"), l.task(1, "b")
	l.publish(8002, b)
	l.apply()
	giveBlockTo := func(owner string) {
		w := l.want(1)
		for i := range w.Nodes {
			n := &w.Nodes[i]
			n.Attachments = nil
			for _, own := range in(a, "ingress") {
				if n.ID == owner {
					n.Blocks = append(n.Blocks, netip.PrefixFrom(own, own.BitLen()-8).Masked())
				}
			}
		}
		l.nodes[1].plane.Set(w)
		if err := l.nodes[1].plane.apply(t.Context(), false); err != nil {
			t.Fatal(err)
		}
	}
	hosts := []netip.Addr{l.addr4(102), l.addr6(102)}

	giveBlockTo("n1")
	for i, host := range hosts {
		for to, want := range map[uint16]string{8002: "b saw " + in(a, "ingress")[i].String(), 22: forbidden[i]} {
			if got := l.get(l.netnsOf(a), "tcp", netip.AddrPortFrom(host, to).String()); !strings.Contains(got, want) {
				t.Errorf("%s port %d: %q, want %q", host, to, got, want)
			}
		}
	}

	giveBlockTo("n3")
	l.timeout = time.Second / 2
	for _, host := range hosts {
		if got := l.get(l.netnsOf(a), "udp", netip.AddrPortFrom(host, 8002).String()); strings.HasPrefix(got, "b saw") {
			t.Errorf("%s accepted an address in another node's block: %q", host, got)
		}
	}
}
