package bench

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/mdlayher/netlink"
	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/integration/needs"
)

// BenchmarkDrain polls connection counts as draining tasks do, first for one task and then for fifty, on a node with
// 100,000 connections. It reports the share of one core used and the response latency.
func BenchmarkDrain(b *testing.B) {
	const flows, tasks, run = 100_000, 50, 20 * time.Second
	needs.Root(b, "a network namespace")
	netns := filepath.Join(b.TempDir(), "node")
	newNetns(b, netns)
	addr := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 88, 0, byte(10 + i)}) }
	fillConntrack(b, netns, flows, func(i int) netip.Addr { return addr(i % tasks) })
	for _, clients := range []int{1, tasks} {
		plane := ingress.New(ingress.Config{Netns: netns})
		before := processCPUTime(b)
		responses, longest := pollConnections(b, plane, clients, run, addr)
		share := 100 * (processCPUTime(b) - before).Seconds() / run.Seconds()
		b.Logf("%d tasks, %d connections: %.1f %% of a core, %d responses, max latency %v", clients, flows, share, responses, longest)
		b.ReportMetric(share, fmt.Sprintf("%%-of-a-core-%d", clients))
		b.ReportMetric(longest.Seconds(), fmt.Sprintf("s-longest-%d", clients))
	}
}

// pollConnections polls the connection counts of the given number of tasks, each at the rate of a draining task. The
// run parameter is the total duration.
func pollConnections(b *testing.B, plane *ingress.Plane, tasks int, run time.Duration, addr func(int) netip.Addr) (responses int, longest time.Duration) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), run)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i := range tasks {
		wg.Go(func() {
			for ctx.Err() == nil {
				start := time.Now()
				n, err := plane.Connections(ctx, []netip.Addr{addr(i)})
				took := time.Since(start)
				if ctx.Err() != nil {
					return
				}
				if err != nil || n == 0 {
					b.Errorf("task %d: %d connections, %v", i, n, err)
				}
				mu.Lock()
				responses, longest = responses+1, max(longest, took)
				mu.Unlock()
				select {
				case <-ctx.Done():
				case <-time.After(100 * time.Millisecond): // as a draining task does
				}
			}
		})
	}
	wg.Wait()
	return responses, longest
}

// fillConntrack adds conntrack entries for the given number of established connections to the servers.
func fillConntrack(b *testing.B, netns string, flows int, server func(int) netip.Addr) {
	b.Helper()
	ns, err := os.Open(netns)
	if err != nil {
		b.Fatal(err)
	}
	defer ns.Close()
	c, err := conntrack.Dial(&netlink.Config{NetNS: int(ns.Fd())})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	const established, hour = 3, 3600
	for i := range flows {
		client := netip.AddrFrom4([4]byte{198, 18, byte(i >> 8), byte(i)})
		f := conntrack.NewFlow(unix.IPPROTO_TCP, 0, client, netip.AddrFrom4([4]byte{10, 77, 0, 1}), uint16(1024+(i>>16)), 8111, hour, 0)
		f.TupleReply.IP.SourceAddress, f.TupleReply.Proto.SourcePort = server(i), 80
		f.ProtoInfo.TCP = &conntrack.ProtoInfoTCP{State: established}
		if err := c.Create(f); err != nil {
			b.Fatalf("flow %d: %v", i, err)
		}
	}
}

// processCPUTime returns this process's CPU time.
func processCPUTime(b *testing.B) time.Duration {
	b.Helper()
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
