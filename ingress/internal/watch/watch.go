// Package watch detects external changes to the data plane's kernel state through netlink
// notifications.
package watch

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

	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/wait"
)

// watchBuffer is the size of the socket buffer for notifications, in bytes. An overflow triggers a
// full resync.
const watchBuffer = 1 << 20

// Backoff limits for resubscribing after an error.
const (
	minRetry = 100 * time.Millisecond
	maxRetry = 10 * time.Second
)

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

// Watcher detects changes that other software makes to the kernel state.
type Watcher struct {
	netns   string // empty for the process's namespace
	log     *slog.Logger
	noticed wait.Signal // signaled if other software may have changed the kernel
	// overlays are the VXLAN devices, once there are any.
	overlays atomic.Pointer[kernel.Links]
	// encryption is called when the WireGuard device may have changed.
	encryption func()

	mu        sync.Mutex
	deletions []Deletion // since the last call of Take
	others    bool       // the kernel state may have changes that are not listed in deletions
}

// New returns a watcher for a network namespace. It calls the callback when the WireGuard device
// may have changed.
func New(netns string, log *slog.Logger, encryption func()) *Watcher {
	return &Watcher{netns: netns, log: log, noticed: wait.NewSignal(), encryption: encryption}
}

// Changed returns a channel that is signaled when Take has changes to return.
func (w *Watcher) Changed() <-chan struct{} { return w.noticed }

// SetOverlays sets the VXLAN devices to watch.
func (w *Watcher) SetOverlays(on kernel.Links) { w.overlays.Store(&on) }

// Deletion is an entry that was deleted or overwritten, possibly by us. Only one of Route, Link and Neighbor is set.
type Deletion struct {
	Route netstate.Route
	// Replaced is set if Route has overwritten another route. The kernel does not report the old route.
	Replaced bool
	Link     string // a task's veth
	// Neighbor is a new neighbor or forwarding entry of an overlay, without the device.
	Neighbor netstate.Neighbor
}

// maxDeletions is the maximum number of deletions that are tracked individually. For more deletions, a full resync is
// cheaper.
const maxDeletions = 1000

// recordDeletion records a deletion.
func (w *Watcher) recordDeletion(l Deletion) {
	w.mu.Lock()
	if w.deletions = append(w.deletions, l); len(w.deletions) > maxDeletions {
		w.deletions, w.others = nil, true
	}
	w.mu.Unlock()
	w.noticed.Notify()
}

// Take returns the changes detected since the last call.
func (w *Watcher) Take() (deletions []Deletion, others bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	deletions, others = w.deletions, w.others
	w.deletions, w.others = nil, false
	return deletions, others
}

// Run signals the Changed channel whenever other software may have changed our kernel state, until
// ctx is done.
func (w *Watcher) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { w.WatchRoutes(ctx) })
	wg.Go(func() { w.WatchTables(ctx) })
	wg.Wait()
}

// WatchRoutes watches for changes to devices, addresses, routes and rules.
func (w *Watcher) WatchRoutes(ctx context.Context) {
	w.listen(ctx, unix.NETLINK_ROUTE, routeGroups(), w.isRelevantRoute)
}

// WatchTables watches for nftables changes by other processes.
func (w *Watcher) WatchTables(ctx context.Context) {
	comm, _ := os.ReadFile("/proc/self/comm")
	self := strings.TrimSpace(string(comm))
	w.listen(ctx, unix.NETLINK_NETFILTER, []uint32{unix.NFNLGRP_NFTABLES}, func(m netlink.Message) bool { return isForeignTransaction(m, self) })
}

// listen reads the notifications of the given groups, and resubscribes after an error.
func (w *Watcher) listen(ctx context.Context, family int, groups []uint32, relevant func(netlink.Message) bool) {
	for delay := minRetry; ctx.Err() == nil; delay = wait.Double(delay, minRetry, maxRetry) {
		err := w.receive(ctx, family, groups, relevant)
		if ctx.Err() != nil {
			return
		}
		w.Notice() // notifications may have been missed
		if errors.Is(err, unix.ENOBUFS) {
			delay = minRetry // do not back off, because a buffer overflow is not a fault
		} else {
			w.log.WarnContext(ctx, "cannot watch for kernel changes: will retry", "in", delay, "err", err)
		}
		wait.Sleep(ctx, delay)
	}
}

func (w *Watcher) receive(ctx context.Context, family int, groups []uint32, relevant func(netlink.Message) bool) error {
	var c *netlink.Conn
	err := namespace.In(w.netns, func() (err error) {
		c, err = netlink.Dial(family, nil)
		return err
	})
	if err != nil {
		return fmt.Errorf("open netlink for notifications: %w", err)
	}
	defer c.Close()
	if err := c.SetReadBuffer(watchBuffer); err != nil {
		return fmt.Errorf("open netlink for notifications: %w", err)
	}
	for _, g := range groups {
		if err := c.JoinGroup(g); err != nil {
			return fmt.Errorf("join netlink group %d: %w", g, err)
		}
	}
	w.Notice() // covers changes before the subscription
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	for {
		messages, err := c.Receive()
		if err != nil {
			return fmt.Errorf("read netlink notifications: %w", err)
		}
		if slices.ContainsFunc(messages, relevant) {
			w.Notice()
		}
	}
}

// Notice requests a resync.
func (w *Watcher) Notice() {
	w.mu.Lock()
	w.others = true
	w.mu.Unlock()
	w.noticed.Notify()
}

// isRelevantRoute reports whether a notification may mean that one of our entries was deleted or modified. For a
// deleted route or task device, it records a Deletion and returns false. The data plane may have deleted the
// entry itself, in a change that is still in progress. The plane therefore finishes that change first, and then
// checks whether the entry should exist. Our own changes therefore never cause a full resync.
func (w *Watcher) isRelevantRoute(m netlink.Message) bool {
	switch uint16(m.Header.Type) {
	case unix.RTM_DELRULE:
		return true
	case unix.RTM_NEWNETCONF:
		return w.isRelevantNetconf(m.Data)
	case unix.RTM_DELADDR: // ignore gateway addresses, which are deleted with every task device
		a, ok := netip.AddrFromSlice(kernel.Attribute(m.Data, unix.SizeofIfAddrmsg, unix.IFA_ADDRESS))
		return !ok || a != reserved.Gateway4() && a != reserved.Gateway6()
	case unix.RTM_NEWADDR: // a floating address changes the perimeter; ignore IPv6 addresses that routers refresh
		a, _ := netip.AddrFromSlice(kernel.Attribute(m.Data, unix.SizeofIfAddrmsg, unix.IFA_ADDRESS))
		return a.IsGlobalUnicast() && (a.Is4() || m.Data[2]&unix.IFA_F_PERMANENT != 0) // ifa_flags
	case unix.RTM_DELLINK, unix.RTM_NEWLINK:
		switch name := linkName(m.Data); {
		case name == wireguard.Device:
			w.encryption()
			return false
		case !strings.HasPrefix(name, reserved.TaskLinkPrefix):
			return true
		case m.Header.Type == unix.RTM_DELLINK:
			w.recordDeletion(Deletion{Link: name})
		}
		return false
	case unix.RTM_DELROUTE:
		if len(m.Data) <= 5 || m.Data[5] != reserved.RouteProtocol { // rtm_protocol
			return false
		}
		r, ok := kernel.ParseRoute(m.Data)
		if ok {
			w.recordDeletion(Deletion{Route: r.Route})
		}
		return !ok
	case unix.RTM_NEWROUTE:
		if r, ok := kernel.ParseRoute(m.Data); ok && m.Header.Flags&netlink.Replace != 0 {
			w.recordDeletion(Deletion{Route: r.Route, Replaced: true})
		}
	case unix.RTM_DELNEIGH, unix.RTM_NEWNEIGH:
		return w.isRelevantNeighbor(m)
	}
	return false
}

// isRelevantNeighbor is the part of isRelevantRoute for neighbor and forwarding entries. It ignores the entries of
// other devices than the overlays, which change constantly.
func (w *Watcher) isRelevantNeighbor(m netlink.Message) bool {
	if len(m.Data) < 8 || !w.isOverlay(binary.NativeEndian.Uint32(m.Data[4:])) { // ndm_ifindex
		return false
	}
	if m.Header.Type == unix.RTM_DELNEIGH {
		return true
	}
	a, ok := netip.AddrFromSlice(kernel.Attribute(m.Data, unix.SizeofNdMsg, unix.NDA_DST))
	if mac := kernel.Attribute(m.Data, unix.SizeofNdMsg, unix.NDA_LLADDR); ok && len(mac) == len(reserved.MAC{}) {
		w.recordDeletion(Deletion{Neighbor: netstate.Neighbor{IP: a, MAC: reserved.MAC(mac)}})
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

// isRelevantNetconf reports whether a notification may be about a setting that differs from the desired value. It
// ignores the notification for a new device, which contains all settings together. It also ignores a value that matches
// the desired settings of task devices.
func (w *Watcher) isRelevantNetconf(data []byte) bool {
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
func (w *Watcher) isOverlay(index uint32) bool {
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
	return cString(kernel.Attribute(data, unix.SizeofIfInfomsg, unix.IFLA_IFNAME))
}

// isForeignTransaction reports whether another process changed nftables. Each transaction ends with
// a notification that has the name of its process.
func isForeignTransaction(m netlink.Message, self string) bool {
	const header = 4 // struct nfgenmsg
	if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWGEN || len(m.Data) < header {
		return false
	}
	return cString(kernel.Attribute(m.Data, header, unix.NFTA_GEN_PROC_NAME)) != self
}

func cString(b []byte) string { return string(bytes.TrimRight(b, "\x00")) }
