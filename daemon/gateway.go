package daemon

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/finding"
)

var errNoARPReply = errors.New("no ARP reply")

// watchGateway returns a check for an IPv4 default gateway that has stopped responding. It uses ARP, because many
// gateways ignore pings. While the gateway responds, only every third call sends a request.
func watchGateway(lookUp func(net.IP) ([]netlink.Route, error), request func(netlink.Route) error) func(context.Context) error {
	const healthyEvery, failedRounds = 3, 2
	worked, failed, calls := false, 0, 0
	return func(context.Context) error {
		if calls++; failed == 0 && calls%healthyEvery != 1 {
			return nil
		}
		routes, err := lookUp(net.ParseIP(outsideIPv4))
		if err == nil && len(routes) > 0 && routes[0].Gw.To4() != nil {
			err = request(routes[0])
			worked = worked || err == nil
		}
		if failed++; !worked || !errors.Is(err, errNoARPReply) {
			failed = 0
		}
		if failed < failedRounds {
			return nil
		}
		return &finding.Error{
			Key: "gateway", Text: fmt.Sprintf("%s does not respond to ARP requests", routes[0].Gw),
			Remedy: "Check the router, and the host's link and default route (ip route, ip neighbor).",
		}
	}
}

// requestARP returns errNoARPReply if the gateway of a route ignores three requests.
func requestARP(r netlink.Route) error {
	const attempts, senderAt = 3, 14
	link, err := netlink.LinkByIndex(r.LinkIndex)
	if err != nil || link.Attrs().EncapType != "ether" || link.Attrs().RawFlags&unix.IFF_NOARP != 0 || r.Src.To4() == nil {
		return errors.ErrUnsupported
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
	all := &unix.SockaddrLinklayer{Protocol: protocol, Ifindex: r.LinkIndex, Halen: 6, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}
	if err := errors.Join(unix.Bind(fd, all), unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 500_000})); err != nil {
		return err
	}
	header := []byte{0, 1, 8, 0, 6, 4, 0, 1} // Ethernet, IPv4, their address sizes, request (RFC 826)
	request, reply := slices.Concat[[]byte](header, link.Attrs().HardwareAddr, r.Src.To4(), make([]byte, 6), r.Gw.To4()), make([]byte, 28)
	for range attempts {
		for err = unix.Sendto(fd, request, 0, all); err == nil || errors.Is(err, unix.EINTR); {
			if _, err = unix.Read(fd, reply); bytes.HasPrefix(reply[senderAt:], r.Gw.To4()) {
				return nil
			}
		}
	}
	return errNoARPReply
}
