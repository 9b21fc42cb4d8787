package reserved

import (
	"net/netip"
	"strings"
	"testing"
)

func TestNumbers(t *testing.T) {
	seen, marks := make(map[netip.Addr]uint32), make(map[uint32]uint32)
	metadata := []netip.Prefix{netip.MustParsePrefix("169.254.169.0/24"), netip.MustParsePrefix("169.254.170.0/24")}
	for i := uint32(1); i <= MaxNodeIndex; i++ {
		a := Tunnel4(i)
		if other, ok := seen[a]; ok {
			t.Fatalf("indices %d and %d both have %s", other, i, a)
		}
		seen[a] = i
		if !netip.MustParsePrefix("169.254.128.0/17").Contains(a) || metadata[0].Contains(a) || metadata[1].Contains(a) {
			t.Fatalf("index %d has %s", i, a)
		}
		m := NodeMark(i)
		if other, ok := marks[m]; ok || m&MarkTagMask != MarkTag {
			t.Fatalf("index %d has the same mark %#x as index %d", i, m, other)
		}
		marks[m] = i
	}
	for _, id := range []string{"a", strings.Repeat("x", 25), strings.Repeat("x", 26)} {
		if n := len(TaskLink(id)); n > 15 {
			t.Errorf("the link name for %s is %d bytes long", id, n)
		}
	}
}
