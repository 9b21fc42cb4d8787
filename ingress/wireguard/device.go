package wireguard

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/muster/muster/ingress/namespace"
)

// Device is the name of the device.
const Device = "muwg0"

// kind is the link type of kernel WireGuard devices.
const kind = "wireguard"

// apply reconciles the device with w, or deletes it if w is nil.
func (l *Link) apply(w *Want) error {
	return namespace.In(l.cfg.Netns, func() error {
		nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		if err != nil {
			return fmt.Errorf("open netlink: %w", err)
		}
		defer nl.Close()
		link, err := find(nl)
		if err != nil {
			return err
		}
		if w == nil {
			l.configured = nil
			l.cfg.Serve(false)
			return remove(nl, link)
		}
		if link == nil {
			if link, err = l.add(nl, w.MTU); err != nil {
				return err
			}
		}
		name := Device
		if link.Type() != kind {
			l.cfg.Serve(true)
			name = l.cfg.Name
		}
		if err := l.configure(name, w); err != nil {
			return fmt.Errorf("configure %s: %w", Device, err)
		}
		return setUp(nl, link, w)
	})
}

// find returns the device, or nil if it does not exist.
func find(nl *netlink.Handle) (netlink.Link, error) {
	link, err := nl.LinkByName(Device)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil //nolint:nilnil // nil means that there is no device
	}
	if err != nil {
		return nil, fmt.Errorf("look up device %s: %w", Device, err)
	}
	return link, nil
}

// add creates a kernel device, or requests the userspace process to create one.
func (l *Link) add(nl *netlink.Handle, mtu int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU = Device, mtu
	err := nl.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	if errors.Is(err, unix.EOPNOTSUPP) {
		l.cfg.Serve(true)
		return nil, fmt.Errorf("the kernel has no WireGuard, and the userspace fallback \"muster wireguard\" has not created the device %s: see wireguard.log in the state directory: %w",
			Device, errdefs.ErrUnavailable)
	}
	if err != nil {
		return nil, fmt.Errorf("add device %s: %w", Device, err)
	}
	return nl.LinkByName(Device)
}

func remove(nl *netlink.Handle, link netlink.Link) error {
	if link == nil || link.Type() != kind {
		return nil
	}
	if err := nl.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete device %s: %w", Device, err)
	}
	return nil
}

// configure updates the key, port and peers of the named device where they differ from the desired
// state.
func (l *Link) configure(name string, w *Want) error {
	c, err := wgctrl.New()
	if err != nil {
		return err
	}
	defer c.Close()
	have, err := c.Device(name)
	if err != nil {
		return err
	}
	now := time.Now()
	handshakes, attempts, awaitsHandshake := retryHandshakes(l.cfg.Key.PublicKey(), have.Peers, w.Peers, l.attempts, now)
	cfg := wgtypes.Config{Peers: append(changes(have.Peers, w.Peers, l.configured), handshakes...)}
	if have.PublicKey != l.cfg.Key.PublicKey() {
		cfg.PrivateKey = &l.cfg.Key
	}
	if port := int(w.Port); have.ListenPort != port {
		cfg.ListenPort = &port
	}
	for _, step := range removalsFirst(cfg) {
		if err := c.ConfigureDevice(name, step); err != nil {
			return err
		}
	}
	l.configured = w.Peers
	l.attempts = attempts
	l.mu.Lock()
	defer l.mu.Unlock()
	l.silent, l.awaitsHandshake = silent(have.Peers, attempts, now), awaitsHandshake
	return nil
}

func setUp(nl *netlink.Handle, link netlink.Link, w *Want) error {
	if link.Attrs().MTU != w.MTU {
		if err := nl.LinkSetMTU(link, w.MTU); err != nil {
			return fmt.Errorf("set MTU of %s to %d: %w", Device, w.MTU, err)
		}
	}
	addr := &net.IPNet{IP: w.Addr.Addr().AsSlice(), Mask: net.CIDRMask(w.Addr.Bits(), 32)}
	if err := nl.AddrReplace(link, &netlink.Addr{IPNet: addr}); err != nil {
		return fmt.Errorf("add address %s to %s: %w", w.Addr, Device, err)
	}
	if link.Attrs().Flags&net.FlagUp != 0 {
		return nil
	}
	if err := nl.LinkSetUp(link); err != nil {
		return fmt.Errorf("set %s up: %w", Device, err)
	}
	return nil
}
