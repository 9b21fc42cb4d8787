package flows

import (
	"net/netip"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/internal/kernel"
)

// CountConnections counts the TCP connections to each address, identified by their reply source.
// This includes connections translated by this node, by another node or not at all. cost is the CPU
// time used.
func CountConnections(netns string, addrs []netip.Addr) (n map[netip.Addr]int, cost time.Duration, err error) {
	n = make(map[netip.Addr]int)
	runtime.LockOSThread() // the thread's CPU time is measured
	defer runtime.UnlockOSThread()
	err = kernel.In(netns, func(*kernel.Handle) error {
		began := census.ThreadTime()
		defer func() { cost = census.ThreadTime() - began }()
		return Each(conntrack.Filter{Protocol: unix.IPPROTO_TCP, Servers: addrs}, func(f *conntrack.Flow) {
			if isConnected(f) {
				n[f.Server.Addr()]++
			}
		})
	})
	return n, cost, err
}

// isConnected reports whether the flow is an open TCP connection from a client other than the task.
// A task that calls its own service may be its own client for as long as it runs.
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
