package dump

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
)

// TestEach lists the devices of a new network namespace.
func TestEach(t *testing.T) {
	needs.Root(t, "a network namespace")
	runtime.LockOSThread() // the namespace is destroyed with the thread
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	c, err := Dial(unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		names := ""
		interrupted, err := c.Each(unix.RTM_GETLINK, make([]byte, unix.SizeofIfInfomsg), func(_ uint16, data []byte) {
			for a, rest, more := Next(data[unix.SizeofIfInfomsg:]); more; a, rest, more = Next(rest) {
				if a.Kind == unix.IFLA_IFNAME {
					names += string(a.Data) + " "
				}
			}
		})
		if interrupted || err != nil || names != "lo\x00 " {
			t.Errorf("devices %q, %t, %v", names, interrupted, err)
		}
	}
	if _, err := c.Each(9999, nil, func(uint16, []byte) {}); err == nil {
		t.Error("an invalid request succeeded")
	}
}

// TestNext checks that truncated attributes and wrong lengths are rejected.
func TestNext(t *testing.T) {
	for want, b := range map[string][]byte{
		"":   {3, 0, 1, 0},
		"ab": {6, 0, 1, 0, 'a', 'b', 0, 0},
		"a":  {5, 0, 1, 0, 'a'},
	} {
		a, rest, ok := Next(b)
		if ok != (want != "") || string(a.Data) != want || len(rest) != 0 {
			t.Errorf("%v: %+v, %v, %t", b, a, rest, ok)
		}
		if _, _, ok := Next(b[:len(b)-4]); ok {
			t.Errorf("truncated input %v was parsed as an attribute", b[:len(b)-4])
		}
	}
}
