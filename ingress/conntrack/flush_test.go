package conntrack

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// TestFlush checks that a flush deletes exactly the selected flows, in every zone, or none if it is unsupported.
func TestFlush(t *testing.T) {
	unshare(t)
	zoned := flow(unix.IPPROTO_TCP, "192.0.2.1:5", "10.88.0.10:5", "10.88.0.10:5", 3)
	zoned.TupleOrig.Zone = 7
	create(t,
		flow(unix.IPPROTO_UDP, "192.0.2.1:1", "10.88.9.1:1", "10.88.0.10:1", 0),
		flow(unix.IPPROTO_TCP, "192.0.2.1:2", "10.88.9.1:2", "10.88.0.10:2", 3),
		flow(unix.IPPROTO_UDP, "192.0.2.1:3", "10.88.9.2:3", "10.88.0.10:3", 0),
		flow(unix.IPPROTO_UDP, "192.0.2.1:4", "10.88.9.1:4", "10.88.0.11:4", 0),
		zoned,
		flow(unix.IPPROTO_UDP, "[fd01::1]:6", "[fd88::1]:6", "[fd88::10]:6", 0),
	)
	c, want := dial(t), []uint16{1, 2, 3, 4, 5, 6}
	for _, step := range []struct {
		protocol       uint8
		called, server string
		remaining      []uint16
	}{
		{0, "", "", want},
		{0, "", "fd88::11", want},
		{unix.IPPROTO_UDP, "10.88.9.1", "10.88.0.10", []uint16{2, 3, 4, 5, 6}},
		{0, "", "10.88.0.10", []uint16{4, 6}},
	} {
		called, _ := netip.ParseAddr(step.called)
		server, _ := netip.ParseAddr(step.server)
		switch err := c.Flush(step.protocol, called, server); {
		case err == nil:
			want = step.remaining
		case errors.Is(err, errors.ErrUnsupported):
			t.Logf("%v: %v", step, err)
		default:
			t.Fatal(err)
		}
		var got []uint16
		err := c.Each(Filter{}, func(f *Flow) { got = append(got, f.Server.Port()) })
		if slices.Sort(got); !slices.Equal(got, want) || err != nil {
			t.Fatalf("after %v, the flows to the ports %v remain, want %v: %v", step, got, want, err)
		}
	}
}
