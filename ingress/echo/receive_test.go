package echo

import (
	"net/netip"
	"testing"
)

func FuzzParseReply(f *testing.F) {
	self := netip.MustParseAddr("192.0.2.1")
	reflected, err := familyOf(self).marshal(Request{From: self, To: self, Via: self.Next(), Size: 100}, 7, 3)
	if seq, ok := familyOf(self).parseReply(reflected, 7); err != nil || !ok || seq != 3 {
		f.Fatalf("a reflected request has sequence number %d, %t, %v, want 3", seq, ok, err)
	}
	f.Add(reflected)
	f.Fuzz(func(t *testing.T, packet []byte) {
		for _, to := range []netip.Addr{self, netip.IPv6Loopback()} {
			if seq, _ := familyOf(to).parseReply(packet, 7); seq < 0 {
				t.Errorf("sequence number %d", seq)
			}
		}
	})
}
