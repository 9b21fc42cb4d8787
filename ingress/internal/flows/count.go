package flows

import (
	"net/netip"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/internal/host/sysctl"
)

// CountConnections counts the TCP connections to each address. A connection belongs to the address that its replies
// come from. The count includes connections translated by this node, by another node or not at all. cost is the CPU
// time used.
func CountConnections(netns string, addrs []netip.Addr) (n map[netip.Addr]int, cost time.Duration, err error) {
	n = make(map[netip.Addr]int)
	wanted := make(set.Set[netip.Addr])
	for _, a := range addrs {
		wanted.Add(a.Unmap())
	}
	runtime.LockOSThread() // the thread's CPU time is measured
	defer runtime.UnlockOSThread()
	err = kernel.In(netns, func(*kernel.Handle) error {
		start := census.ThreadTime()
		defer func() { cost = census.ThreadTime() - start }()
		filter := conntrack.Filter{Protocol: unix.IPPROTO_TCP, Servers: addrs}
		if isTableSmall() {
			filter = conntrack.Filter{}
		}
		isInUse := conntrack.InUse()
		return Each(filter, func(f *conntrack.Flow) {
			if f.Protocol == unix.IPPROTO_TCP && wanted.Has(f.Server.Addr()) && isConnected(f) && isInUse(f) {
				n[f.Server.Addr()]++
			}
		})
	})
	return n, cost, err
}

// isTableSmall reports whether one dump of all flows is cheaper than a filtered dump for each address and family. Every
// dump visits all buckets of the table, however few flows it has.
func isTableSmall() bool {
	const small = 2000
	text, _ := sysctl.Read("net/netfilter/nf_conntrack_count") // if the read fails, the table counts as large
	n, err := strconv.Atoi(text)
	return err == nil && n <= small
}

// isConnected reports whether the flow is an open TCP connection from a client other than the task. The task's
// connections to itself are excluded, because a task that calls its own service may keep that connection open for as
// long as it runs.
func isConnected(f *conntrack.Flow) bool {
	return f.IsOpen() && f.Client != f.Server.Addr()
}

// Each calls do for each matching flow. The flow is valid until do returns.
func Each(f conntrack.Filter, do func(*conntrack.Flow)) error {
	c, err := conntrack.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Each(f, do)
}
