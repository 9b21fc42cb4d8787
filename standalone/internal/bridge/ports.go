package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/port"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// binding is a published port.
type binding struct {
	hostPort
	hostIP netip.Addr // the zero Addr means all addresses of both families
	target uint16
	// socket prevents host processes from binding the port, and makes the port visible to the cluster's conflict check.
	// socket is nil for SCTP.
	socket io.Closer
}

type hostPort struct {
	protocol string
	number   uint16
}

func ipProtocol(name string) byte {
	p, _ := port.ParseProtocol(name)
	return port.IPProtocol(p)
}

// parseBinding validates a PortBinding. defaultIP applies if it has no host address.
func parseBinding(given *standalonepb.PortBinding, defaultIP netip.Addr) (b *binding, err error) {
	b = &binding{hostPort: hostPort{cmp.Or(given.GetProtocol(), "tcp"), uint16(given.GetPublished())}, hostIP: defaultIP, target: uint16(given.GetTarget())}
	if !slices.Contains([]string{"tcp", "udp", "sctp"}, b.protocol) {
		return nil, errtext.Invalidf("invalid protocol %q: use tcp, udp or sctp", b.protocol)
	}
	first, last := given.GetPublished(), cmp.Or(given.GetPublishedEnd(), given.GetPublished())
	if given.GetTarget() == 0 || max(given.GetTarget(), last) > port.Max || first > last {
		return nil, errtext.Invalidf("invalid port mapping %s:%d: use ports from 1 to %d", port.Range{First: first, Last: last}, given.GetTarget(), port.Max)
	}
	if given.GetHostIp() != "" {
		if b.hostIP, err = parseAddr(given.GetHostIp()); err != nil {
			return nil, errtext.Invalidf("invalid host address %q of a published port", given.GetHostIp())
		}
	}
	return b, nil
}

// host returns the host address in a family. It is invalid if the port is not published in that family.
func (b *binding) host(v6 bool) netip.AddrPort {
	switch {
	case b.hostIP.IsValid() && b.hostIP.Is6() == v6:
		return netip.AddrPortFrom(b.hostIP, b.number)
	case b.hostIP.IsValid():
		return netip.AddrPort{}
	case v6:
		return netip.AddrPortFrom(netip.IPv6Unspecified(), b.number)
	}
	return netip.AddrPortFrom(netip.IPv4Unspecified(), b.number)
}

func (b *binding) String() string { return b.host(b.hostIP.Is6()).String() + "/" + b.protocol }

// scope returns the host addresses that the port is published on. An invalid prefix means all.
func (b *binding) scope() netip.Prefix {
	if b.hostIP.IsUnspecified() {
		return netip.PrefixFrom(b.hostIP, 0)
	}
	return netip.PrefixFrom(b.hostIP, b.hostIP.BitLen())
}

func (b *binding) overlaps(scope netip.Prefix) bool {
	return !scope.IsValid() || !b.hostIP.IsValid() || b.scope().Overlaps(scope)
}

func (b *binding) describe() *standalonepb.PortBinding {
	d := &standalonepb.PortBinding{Protocol: b.protocol, Target: uint32(b.target), Published: uint32(b.number)}
	if b.hostIP.IsValid() {
		d.HostIp = b.hostIP.String()
	}
	return d
}

// listen opens the binding's socket. target returns the container's current address.
func (b *binding) listen(ctx context.Context, target func() netip.Addr) error {
	family, addr := "4", b.host(b.hostIP.Is6()).String()
	if b.hostIP.Is6() {
		family = "6"
	}
	var lc net.ListenConfig
	var err error
	switch b.protocol {
	case "tcp":
		if !b.hostIP.IsValid() {
			family = ""
		}
		var l net.Listener
		if l, err = lc.Listen(ctx, "tcp"+family, addr); err == nil {
			b.socket = l
			go proxy(context.WithoutCancel(ctx), l, func() netip.AddrPort { return netip.AddrPortFrom(target(), b.target) })
		}
	case "udp":
		// The socket is not dual-stack, so a client that sends to localhost is refused at ::1 and then tries 127.0.0.1.
		b.socket, err = lc.ListenPacket(ctx, "udp"+family, addr)
	}
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return fmt.Errorf("failed to bind host port %s: %w: %w", b, errno, errdefs.ErrFailedPrecondition)
	}
	return err
}

// portTable allocates host ports. It is not safe for concurrent use.
type portTable struct {
	bound map[hostPort][]*binding
	// next is the offset of the next dynamic port to try. Rotating delays the reuse of a port.
	next uint32
}

// hostPorts returns the host ports that a PortBinding allows. If the binding specifies no host port, the result is the
// range between the cluster's ingress port range and its host port range.
func hostPorts(given *standalonepb.PortBinding) port.Range {
	if given.GetPublished() == 0 {
		return port.Range{First: port.IngressRange().Last + 1, Last: port.HostRange().First - 1}
	}
	return port.Range{First: given.GetPublished(), Last: max(given.GetPublished(), given.GetPublishedEnd())}
}

func size(r port.Range) uint32 { return r.Last - r.First + 1 }

// allocate binds the first free host port that the requested binding allows. cluster may be nil.
func (t *portTable) allocate(ctx context.Context, b *binding, given *standalonepb.PortBinding, cluster *ingress.Want, target func() netip.Addr) (err error) {
	choices := hostPorts(given)
	for offset := range size(choices) {
		if given.GetPublished() == 0 {
			offset, t.next = t.next, (t.next+1)%size(choices)
		}
		b.number = uint16(choices.First + offset)
		if err = t.conflict(b, cluster); err != nil {
			continue
		}
		if err = b.listen(ctx, target); errors.Is(err, unix.EADDRINUSE) {
			err = b.blameProxy(err, cluster)
			continue
		} else if err != nil {
			return err
		}
		t.add(b)
		return nil
	}
	if size(choices) > 1 {
		return fmt.Errorf("all host ports in %s/%s are already allocated: %w", choices, b.protocol, errdefs.ErrFailedPrecondition)
	}
	return err
}

// blameProxy extends the error for a port that is in use, if the cluster's HTTP proxy listens on that port.
func (b *binding) blameProxy(err error, cluster *ingress.Want) error {
	if cluster == nil || !cluster.Proxy || b.protocol != "tcp" || b.number != 80 && b.number != 443 {
		return err
	}
	return fmt.Errorf(`muster's HTTP proxy uses ports 80 and 443 while the cluster has a route (see "muster route ls"), so publish another port: %w`, err)
}

// conflict returns an error if a container or the cluster publishes the port.
func (t *portTable) conflict(b *binding, cluster *ingress.Want) error {
	owner := ""
	switch protocol := ipProtocol(b.protocol); {
	case slices.ContainsFunc(t.bound[b.hostPort], func(other *binding) bool { return b.overlaps(other.scope()) }):
	case cluster != nil && slices.ContainsFunc(cluster.Ports, func(p ingress.Port) bool {
		return p.Published == b.number && p.Protocol == protocol && (!p.HostMode || len(p.Endpoints) > 0) && b.overlaps(p.At)
	}):
		owner = " by the cluster"
	default:
		return nil
	}
	//nolint:staticcheck // clients match Docker's message
	return fmt.Errorf("Bind for %s failed: port is already allocated%s: %w", b.host(b.hostIP.Is6()), owner, errdefs.ErrFailedPrecondition)
}

func (t *portTable) add(b *binding) { t.bound[b.hostPort] = append(t.bound[b.hostPort], b) }

// release frees the bindings, except those in keep.
func (t *portTable) release(bindings, keep []*binding) {
	for _, b := range bindings {
		if slices.Contains(keep, b) {
			continue
		}
		if b.socket != nil {
			_ = b.socket.Close() // nothing is buffered
		}
		t.bound[b.hostPort] = slices.DeleteFunc(t.bound[b.hostPort], func(other *binding) bool { return other == b })
		if len(t.bound[b.hostPort]) == 0 {
			delete(t.bound, b.hostPort)
		}
	}
}
