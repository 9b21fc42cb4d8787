package ruleset

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// TestFence sends datagrams to a neighbor in a temporary namespace. The kernel reports a dropped datagram as EPERM.
func TestFence(t *testing.T) {
	send := func(to [4]byte) error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		return errors.Join(unix.Sendto(fd, []byte("x"), 0, &unix.SockaddrInet4{Addr: to, Port: 9}), unix.Close(fd))
	}
	in := func(d time.Duration) func() error { return func() error { return SetFence(time.Now().Add(d)) } }
	inKernel(t, func() error {
		link := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0", Flags: net.FlagUp}, PeerName: "peer"}
		addr := &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(10, 9, 9, 1), Mask: net.CIDRMask(24, 32)}}
		lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}
		if err := errors.Join(netlink.LinkAdd(link), netlink.AddrAdd(link, addr), netlink.LinkSetUp(lo)); err != nil {
			return err
		}
		for _, step := range []struct {
			name   string
			change func() error
			want   error
		}{
			{"no fence", RemoveFence, nil},
			{"a lease", in(time.Hour), nil},
			{"a past deadline", in(-time.Second), unix.EPERM},
			{"a renewal", in(time.Hour), nil},
			{"a shorter lease that expires", func() error { defer time.Sleep(50 * time.Millisecond); return in(20 * time.Millisecond)() }, unix.EPERM},
			{"a removal", RemoveFence, nil},
		} {
			if err := step.change(); err != nil {
				return fmt.Errorf("%s: %w", step.name, err)
			}
			if err := send([4]byte{10, 9, 9, 2}); !errors.Is(err, step.want) {
				return fmt.Errorf("after %s: got %q, want %q", step.name, fmt.Sprint(err), fmt.Sprint(step.want))
			}
			if err := send([4]byte{127, 0, 0, 1}); err != nil {
				return fmt.Errorf("loopback after %s: %w", step.name, err)
			}
		}
		return nil
	})
}
