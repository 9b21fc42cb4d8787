package ingress

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/wireguard"
)

// watchBuffer is the size of the socket buffer for notifications, in bytes. An overflow triggers a
// full resync.
const watchBuffer = 1 << 20

// routeGroups returns the netlink groups to subscribe to (linux/rtnetlink.h). NETCONF reports
// changes to a device's forwarding or rp_filter. Other sysctls have no notification and are checked
// by the periodic resync.
func routeGroups() []uint32 {
	return []uint32{
		unix.RTNLGRP_LINK, unix.RTNLGRP_NEIGH,
		unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV4_NETCONF,
		unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV6_NETCONF,
	}
}

// watcher detects changes that other software makes to the kernel state.
type watcher struct {
	netns   string // empty for that of the process
	log     *slog.Logger
	noticed chan struct{} // holds one token if others may have changed the kernel
	// overlays are the VXLAN devices, once there are any.
	overlays atomic.Pointer[links]
	// encryption is called when the WireGuard device may have changed.
	encryption func()

	mu     sync.Mutex
	lost   []loss // since the last take
	others bool   // state other than lost may have changed
}

// newWatcher returns a watcher for a network namespace. It calls encryption when the WireGuard
// device may have changed.
func newWatcher(netns string, log *slog.Logger, encryption func()) *watcher {
	return &watcher{netns: netns, log: log, noticed: make(chan struct{}, 1), encryption: encryption}
}

// changed returns a channel that is signaled when there are changes to take.
func (w *watcher) changed() <-chan struct{} { return w.noticed }

// setOverlays sets the VXLAN devices to watch.
func (w *watcher) setOverlays(on links) { w.overlays.Store(&on) }

// loss is an entry of ours that was deleted, possibly by us.
type loss struct {
	route netstate.Route // if link is empty
	link  string         // a task's veth
}

// maxLost is the maximum number of losses that are tracked individually. Beyond it, a full resync
// is cheaper.
const maxLost = 1000

// lose records a loss.
func (w *watcher) lose(l loss) {
	w.mu.Lock()
	if w.lost = append(w.lost, l); len(w.lost) > maxLost {
		w.lost, w.others = nil, true
	}
	w.mu.Unlock()
	w.wake()
}

// take returns the changes detected since the last call.
func (w *watcher) take() (lost []loss, others bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	lost, others = w.lost, w.others
	w.lost, w.others = nil, false
	return lost, others
}

// run signals w.noticed whenever other software may have changed our kernel state, until ctx is
// done.
func (w *watcher) run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { w.watchRoutes(ctx) })
	wg.Go(func() { w.watchTables(ctx) })
	wg.Wait()
}

// watchRoutes watches for changes to devices, addresses, routes and rules.
func (w *watcher) watchRoutes(ctx context.Context) {
	w.listen(ctx, unix.NETLINK_ROUTE, routeGroups(), w.routeConcerns)
}

// watchTables watches for nftables changes by other processes.
func (w *watcher) watchTables(ctx context.Context) {
	comm, _ := os.ReadFile("/proc/self/comm")
	self := strings.TrimSpace(string(comm))
	w.listen(ctx, unix.NETLINK_NETFILTER, []uint32{unix.NFNLGRP_NFTABLES}, func(m netlink.Message) bool { return rulesetConcerns(m, self) })
}

// listen reads the notifications of the given groups, and resubscribes after an error.
func (w *watcher) listen(ctx context.Context, family int, groups []uint32, concerns func(netlink.Message) bool) {
	for wait := minRetry; ctx.Err() == nil; wait = min(2*wait, maxRetry) {
		err := w.receive(ctx, family, groups, concerns)
		if ctx.Err() != nil {
			return
		}
		w.notice() // notifications may have been missed
		if errors.Is(err, unix.ENOBUFS) {
			wait = minRetry // a buffer overflow is not a fault
		} else {
			w.log.WarnContext(ctx, "changes of the kernel go unnoticed for now", "in", wait, "err", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}
}

func (w *watcher) receive(ctx context.Context, family int, groups []uint32, concerns func(netlink.Message) bool) error {
	var c *netlink.Conn
	err := namespace.In(w.netns, func() (err error) {
		c, err = netlink.Dial(family, nil)
		return err
	})
	if err != nil {
		return fmt.Errorf("open netlink for notices: %w", err)
	}
	defer c.Close()
	if err := c.SetReadBuffer(watchBuffer); err != nil {
		return fmt.Errorf("open netlink for notices: %w", err)
	}
	for _, g := range groups {
		if err := c.JoinGroup(g); err != nil {
			return fmt.Errorf("join netlink group %d: %w", g, err)
		}
	}
	w.notice() // covers changes before the subscription
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	for {
		messages, err := c.Receive()
		if err != nil {
			return fmt.Errorf("read notices: %w", err)
		}
		if slices.ContainsFunc(messages, concerns) {
			w.notice()
		}
	}
}

// notice requests a resync.
func (w *watcher) notice() {
	w.mu.Lock()
	w.others = true
	w.mu.Unlock()
	w.wake()
}

func (w *watcher) wake() {
	select {
	case w.noticed <- struct{}{}:
	default:
	}
}

// routeConcerns reports whether a notification may mean that one of our entries was deleted or
// modified. Routes and task devices are recorded as lost instead. Whether they should exist is
// checked after the change that may have removed them. Our own changes therefore never cause a full
// resync.
func (w *watcher) routeConcerns(m netlink.Message) bool {
	switch uint16(m.Header.Type) {
	case unix.RTM_DELRULE:
		return true
	case unix.RTM_NEWNETCONF:
		return w.unsettles(m.Data)
	case unix.RTM_DELADDR: // gateway addresses are deleted with task devices
		a, ok := netip.AddrFromSlice(attribute(m.Data, unix.SizeofIfAddrmsg, unix.IFA_ADDRESS))
		return !ok || a != reserved.Gateway4() && a != reserved.Gateway6()
	case unix.RTM_DELLINK, unix.RTM_NEWLINK:
		switch name := linkName(m.Data); {
		case name == wireguard.Device:
			w.encryption()
			return false
		case !strings.HasPrefix(name, TaskLinkPrefix):
			return true
		case m.Header.Type == unix.RTM_DELLINK:
			w.lose(loss{link: name})
		}
		return false
	case unix.RTM_DELROUTE:
		if len(m.Data) <= 5 || m.Data[5] != reserved.RouteProtocol { // rtm_protocol
			return false
		}
		r, ok := parseRoute(m.Data)
		if ok {
			w.lose(loss{route: r.Route})
		}
		return !ok
	case unix.RTM_DELNEIGH:
		// Neighbor entries of other devices change constantly.
		return len(m.Data) >= 8 && w.isOverlay(binary.NativeEndian.Uint32(m.Data[4:])) // ndm_ifindex
	}
	return false
}

// Kernel constants for device settings (linux/netconf.h).
const (
	netconfMessage    = 4 // bytes of netconfmsg with its padding
	netconfIfindex    = 1
	netconfForwarding = 2
	netconfRPFilter   = 3
)

// unsettles reports whether a notification may be about a setting that differs from ours. It
// returns false for a new device, which reports all of its settings together, and for a value that
// matches the settings of task devices.
func (w *watcher) unsettles(data []byte) bool {
	if len(data) < netconfMessage {
		return true
	}
	list, err := netlink.UnmarshalAttributes(data[netconfMessage:])
	if err != nil {
		return true
	}
	var settings []netlink.Attribute
	overlay := false
	for _, a := range list {
		switch {
		case len(a.Data) != 4:
			return true
		case a.Type == netconfIfindex:
			overlay = w.isOverlay(binary.NativeEndian.Uint32(a.Data))
		default:
			settings = append(settings, a)
		}
	}
	if len(settings) != 1 || overlay {
		return len(settings) <= 1 || overlay
	}
	v := binary.NativeEndian.Uint32(settings[0].Data)
	return (settings[0].Type != netconfForwarding || v != 1) && (settings[0].Type != netconfRPFilter || v == 1)
}

// isOverlay reports whether the index belongs to one of our VXLAN devices.
func (w *watcher) isOverlay(index uint32) bool {
	on := w.overlays.Load()
	if on == nil {
		return false
	}
	for _, i := range *on {
		if i == int(index) {
			return true
		}
	}
	return false
}

// linkName returns the device name in a link notification.
func linkName(data []byte) string {
	return text(attribute(data, unix.SizeofIfInfomsg, unix.IFLA_IFNAME))
}

// rulesetConcerns reports whether another process changed nftables. Each transaction ends with a
// notification that has the name of its process.
func rulesetConcerns(m netlink.Message, self string) bool {
	const header = 4 // struct nfgenmsg
	if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWGEN || len(m.Data) < header {
		return false
	}
	return text(attribute(m.Data, header, unix.NFTA_GEN_PROC_NAME)) != self
}

// attribute returns the value of an attribute that follows a header of the given size, or nil if it
// is missing.
func attribute(data []byte, header int, typ uint16) []byte {
	if len(data) < header {
		return nil
	}
	list, err := netlink.UnmarshalAttributes(data[header:])
	if err != nil {
		return nil
	}
	for _, a := range list {
		if a.Type == typ {
			return a.Data
		}
	}
	return nil
}

func text(b []byte) string { return string(bytes.TrimRight(b, "\x00")) }
