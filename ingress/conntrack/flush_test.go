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

// The result of flushesIPv6 must agree with the kernel's behavior, whether or not the kernel has the bug that inverts
// IPv6 address filters.
func TestFlushIPv6(t *testing.T) {
	unshare(t)
	create(t,
		flow(unix.IPPROTO_UDP, "[fd01::1]:1", "[fd88::1]:1", "[fd88::10]:1", 0),
		flow(unix.IPPROTO_UDP, "[fd01::1]:2", "[fd88::1]:2", "[fd88::11]:2", 0),
		flow(unix.IPPROTO_UDP, "192.0.2.1:3", "10.88.9.1:3", "10.88.0.10:3", 0),
	)
	c := dial(t)
	flushErr := c.flush(0, netip.Addr{}, netip.MustParseAddr("fd88::10"))
	var got []uint16
	err := c.Each(Filter{}, func(f *Flow) { got = append(got, f.Server.Port()) })
	if slices.Sort(got); err != nil || flushesIPv6() != slices.Equal(got, []uint16{2, 3}) {
		t.Errorf("the probe returns %t, but the flows to the ports %v remain: %v", flushesIPv6(), got, errors.Join(flushErr, err))
	}
}

func TestIPv6ServerAfterManyIPv4Servers(t *testing.T) {
	var f Filter
	for i := range byte(2 * maxAddrQueries) {
		f.Servers = append(f.Servers, netip.AddrFrom4([4]byte{10, 88, 0, i}))
	}
	f.Servers = append(f.Servers, netip.MustParseAddr("fd88::10"))
	if got, want := f.queries(), []query{{family: unix.AF_INET}, {family: unix.AF_INET6}}; !slices.Equal(got, want) {
		t.Errorf("the queries are %v, want %v", got, want)
	}
}
