package address

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/proto/port"
)

// Ports are the ports that a node needs besides its control port.
type Ports struct {
	Gossip uint16
	// DataPath is the UDP port of VXLAN, or 0 if it is unknown.
	DataPath uint32
	// Encrypted is true if all traffic between nodes uses WireGuard.
	Encrypted bool
}

// CheckPorts returns an error that names every port that the node needs and cannot open, each with its flag. Without
// encryption, a conflict on the WireGuard port is only a warning. listen opens a TCP port.
func (h Host) CheckPorts(listen func(addr string) (net.Listener, error), s Settings, p Ports) (warnings []string, err error) {
	// Keep all ports open until the end, to detect two settings that name the same port.
	var open []io.Closer
	keep := func(socket io.Closer, err error) error {
		if err == nil {
			open = append(open, socket)
		}
		return err
	}
	udp := func(host string, number uint32) error {
		if !h.kernel {
			return nil
		}
		return keep(net.ListenPacket("udp", net.JoinHostPort(host, fmt.Sprint(number)))) //nolint:noctx // does not block
	}
	var errs []error
	if err := keep(listen(s.Listen.String())); err != nil {
		errs = append(errs, s.ExplainListen(err))
	}
	tcpErr := keep(listen(net.JoinHostPort(s.ListenHost(), strconv.Itoa(int(p.Gossip)))))
	if err := cmp.Or(tcpErr, udp(s.ListenHost(), uint32(p.Gossip))); errors.Is(err, unix.EADDRINUSE) {
		errs = append(errs, portError("gossip", err, "free it, or restart the daemon with another --gossip-port"))
	}
	if !h.tunnels { // the data plane takes over the devices of an earlier membership, which hold these ports
		if err := udp("", p.DataPath); err != nil {
			errs = append(errs, portError("data path", err, "free it, or create the cluster with another --data-path-port"))
		}
		if err := udp("", port.Wireguard); err != nil && p.Encrypted {
			errs = append(errs, portError("WireGuard", err, "free it, because --encrypt-data-path always uses this port"))
		} else if err != nil {
			warnings = append(warnings, portError("WireGuard", err, "free it before you create an encrypted network").Error())
		}
	}
	for _, socket := range open {
		errs = append(errs, socket.Close())
	}
	return append(warnings, s.Exposure(p.Gossip)...), errors.Join(errs...)
}

func portError(use string, cause error, remedy string) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("cannot open the %s port (%v): %s", use, cause, remedy))
}
