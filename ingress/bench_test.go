package ingress

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/namespace"
)

// wantWithPorts returns a desired state with published ports. Each port has three endpoints on one other node, and a
// service with its own VIP.
func wantWithPorts(self Node, ports int) *Want {
	w := &Want{
		Self:     self,
		Nodes:    []Node{{ID: "other", Index: 2, Underlay: netip.MustParseAddr("10.77.0.102"), Attachments: desiredtest.Attachments()}},
		Networks: desiredtest.Networks("10.88.0.0/13"),
	}
	a := netip.MustParseAddr("10.88.0.2")
	for i := range ports {
		p := Port{Protocol: unix.IPPROTO_TCP, Published: uint16(1000 + i)}
		for range 3 {
			p.Endpoints = append(p.Endpoints, Endpoint{Addr4: netip.AddrPortFrom(a, 80)})
			w.Nodes[0].Attachments[0].Addrs = append(w.Nodes[0].Attachments[0].Addrs, a)
			a = a.Next()
		}
		w.Ports = append(w.Ports, p)
		desiredtest.PutServices(w, serviceOf(p))
	}
	return w
}

// serviceOf returns a service with the port's endpoints.
func serviceOf(p Port) Service {
	s := Service{Virtual: []netip.Addr{netip.AddrFrom4([4]byte{10, 95, byte(p.Published >> 8), byte(p.Published)})}}
	for _, e := range p.Endpoints {
		s.Endpoints = append(s.Endpoints, e.Addr4.Addr())
	}
	return s
}

// TestReadBackManyEndpoints reads back 21,000 endpoints. The nftables library must not lose any.
func TestReadBackManyEndpoints(t *testing.T) {
	l := newLab(t, 1, false)
	n := l.nodes[0]
	n.plane.Set(wantWithPorts(n.Node, 7000))
	if err := n.plane.apply(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("%d differences, the first: %s", len(lines), lines[0])
	}
}

func BenchmarkApply(b *testing.B) {
	for _, ports := range []int{100, 6667} {
		b.Run(fmt.Sprintf("endpoints=%d/whole", 3*ports), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				l := newLab(b, 1, false)
				n := l.nodes[0]
				n.plane.Set(wantWithPorts(n.Node, ports))
				b.StartTimer()
				if err := n.plane.apply(b.Context(), false); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(fmt.Sprintf("endpoints=%d/one", 3*ports), func(b *testing.B) {
			l := newLab(b, 1, false)
			n := l.nodes[0]
			with, without := wantWithPorts(n.Node, ports), wantWithPorts(n.Node, ports-1)
			for b.Loop() {
				with, without = without, with
				n.plane.Set(with)
				if err := n.plane.apply(b.Context(), false); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(fmt.Sprintf("endpoints=%d/compare", 3*ports), func(b *testing.B) {
			l := newLab(b, 1, false)
			n := l.nodes[0]
			n.plane.Set(wantWithPorts(n.Node, ports))
			for b.Loop() {
				if err := n.plane.apply(b.Context(), true); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// TestChurn applies random incremental changes to ports and endpoints, and compares the kernel with
// the full desired state.
func TestChurn(t *testing.T) {
	l := newLab(t, 1, false)
	n := l.nodes[0]
	rng := rand.New(rand.NewPCG(1, 2))
	w := wantWithPorts(n.Node, 40)
	for step := range 60 {
		next := *w
		next.Ports, next.Services = nil, desiredtest.Services()
		for _, p := range w.Ports {
			switch k := rng.IntN(6); {
			case k < 4:
				p.Endpoints = p.Endpoints[:k] // zero to three endpoints
			case k == 4:
				continue
			}
			next.Ports = append(next.Ports, p)
			desiredtest.PutServices(&next, serviceOf(p))
		}
		n.plane.Set(&next)
		if err := n.plane.apply(t.Context(), false); err != nil {
			t.Fatalf("step %d: %v", step, err)
		}
		if lines := l.diff(0); len(lines) > 0 {
			t.Fatalf("step %d: kernel state drifted: %q", step, lines)
		}
	}
}

// BenchmarkFirstPacket calls a service over a new flow each time, alternating between a node with 10 other services and
// a node with 10,000.
func BenchmarkFirstPacket(b *testing.B) {
	const rounds, calls = 50, 100
	few, many := newLatencyProbe(b, 10), newLatencyProbe(b, 10_000)
	var withFew, withMany []float64
	for b.Loop() {
		for range rounds {
			withFew, withMany = append(withFew, few(calls)...), append(withMany, many(calls)...)
		}
	}
	reportMedian(b, "µs-among-10", withFew)
	reportMedian(b, "µs-among-10000", withMany)
}

// newLatencyProbe creates a node with one service to call, the given number of other services, and
// one network per ten services. The returned function calls the service and returns each latency in
// µs.
func newLatencyProbe(b *testing.B, others int) func(calls int) []float64 {
	b.Helper()
	l := newLab(b, 1, false)
	l.apply()
	client, server := l.task(0, "client", "front"), l.task(0, "server", "front")
	called := l.service(250, server)[0]
	w, virtual := l.want(0), netip.MustParseAddr("10.128.0.1")
	for i := range others {
		desiredtest.PutServices(w, Service{Virtual: []netip.Addr{virtual}, Endpoints: []netip.Addr{virtual.Next()}})
		virtual = virtual.Next().Next()
		if i%10 == 0 {
			subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{11, byte(i / 10 >> 8), byte(i / 10), 0}), 24)
			w.Networks = append(w.Networks, Network{ID: subnet.String(), Subnets: []netip.Prefix{subnet}})
		}
	}
	l.nodes[0].plane.Set(w)
	if err := l.nodes[0].plane.apply(b.Context(), false); err != nil {
		b.Fatal(err)
	}
	return func(calls int) (took []float64) {
		err := namespace.In(l.netnsOf(client), func() error {
			for range calls {
				c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(called, 80)))
				if err != nil {
					return err
				}
				start := time.Now()
				if _, err := l.request(c); err != nil {
					return err
				}
				took = append(took, time.Since(start).Seconds()*1e6)
				c.Close()
			}
			return nil
		})
		if err != nil {
			b.Fatal(err)
		}
		return took
	}
}

// wantWithServices returns a desired state with n services, each with three endpoints on another
// node. The second result omits one service's first endpoint and its task.
func wantWithServices(self Node, n int) (full, less *Want) {
	w := &Want{Self: self, Networks: []Network{
		{ID: "ingress", Ingress: true, Subnets: []netip.Prefix{netip.MustParsePrefix("10.88.0.0/13")}},
		{ID: "x", Subnets: []netip.Prefix{netip.MustParsePrefix("10.100.0.0/14")}},
	}}
	attachments := []Attachment{{Network: "ingress"}, {Network: "x"}}
	a, b, virtual := netip.MustParseAddr("10.88.0.2"), netip.MustParseAddr("10.100.0.2"), netip.MustParseAddr("10.102.0.1")
	var all []Service
	for range n {
		s := Service{Network: "x", Virtual: []netip.Addr{virtual}}
		for range 3 {
			s.Endpoints = append(s.Endpoints, b)
			attachments[0].Addrs = append(attachments[0].Addrs, a)
			attachments[1].Addrs = append(attachments[1].Addrs, b)
			a, b = a.Next(), b.Next()
		}
		all, virtual = append(all, s), virtual.Next()
	}
	desiredtest.PutServices(w, all...)
	w.Nodes = []Node{{ID: "other", Index: 2, Underlay: netip.MustParseAddr("10.77.0.102"), Attachments: attachments}}

	other, i := *w, n/2
	all[i].Endpoints = all[i].Endpoints[1:]
	desiredtest.PutServices(&other, all[i])
	other.Nodes = slices.Clone(w.Nodes)
	other.Nodes[0].Attachments = slices.Clone(attachments)
	for j, a := range attachments {
		other.Nodes[0].Attachments[j].Addrs = slices.Delete(slices.Clone(a.Addrs), 3*i, 3*i+1)
	}
	return w, &other
}

// BenchmarkEndpoint measures the time to program one added or removed endpoint into the kernel, among 10,000
// three-endpoint services. It also measures comparing the kernel with the desired state: both the quick check, and the
// full resync that runs if the quick check finds a difference.
func BenchmarkEndpoint(b *testing.B) {
	l := newLab(b, 1, false)
	n := l.nodes[0]
	with, without := wantWithServices(n.Node, 10_000)
	n.plane.Set(with)
	if err := n.plane.apply(b.Context(), false); err != nil {
		b.Fatal(err)
	}
	b.Run("glance", func(b *testing.B) {
		spent := n.plane.spent.Load()
		for b.Loop() {
			if !n.plane.verify(b.Context()) {
				b.Fatal("kernel state drifted")
			}
		}
		b.ReportMetric(float64(n.plane.spent.Load()-spent)/float64(b.N)/1e6, "core-ms/op")
	})
	for _, full := range []bool{false, true} {
		b.Run(map[bool]string{false: "change", true: "compare"}[full], func(b *testing.B) {
			spent := n.plane.spent.Load()
			for b.Loop() {
				if !full {
					with, without = without, with
					n.plane.Set(with)
				}
				if err := n.plane.apply(b.Context(), full); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(n.plane.spent.Load()-spent)/float64(b.N)/1e6, "core-ms/op")
		})
	}
}

// BenchmarkChange adds and removes endpoints one at a time among 10,000 three-endpoint services. It
// reports the time until each of 1,000 changes is programmed in the kernel. Concurrent external
// changes to nftables keep drift checks at their maximum rate.
func BenchmarkChange(b *testing.B) {
	const changes = 1000
	l := newLab(b, 1, false)
	n := l.nodes[0]
	with, without := wantWithServices(n.Node, 10_000)
	n.plane.Set(with)
	if err := n.plane.apply(b.Context(), false); err != nil {
		b.Fatal(err)
	}
	runPlane(b, n.plane)
	var took []time.Duration
	for b.Loop() {
		for i := range changes {
			with, without = without, with
			next := *with
			next.Index = uint64(i + 1)
			n.plane.watcher.Notice()
			start := time.Now()
			n.plane.Set(&next)
			for got := uint64(0); got != next.Index; {
				got = <-n.applied
			}
			took = append(took, time.Since(start))
			time.Sleep(10 * time.Millisecond) // pace the changes instead of sending them back to back
		}
	}
	slices.Sort(took)
	for name, share := range map[string]int{"p50": 500, "p99": 990, "p99.9": 999} {
		b.ReportMetric(float64(took[len(took)*share/1000].Microseconds())/1000, name+"-ms")
	}
	b.ReportMetric(float64(n.plane.Repairs()), "repairs")
}

// BenchmarkLoad programs 20,000 services with three endpoints each, and reports kernel and process
// memory use.
func BenchmarkLoad(b *testing.B) {
	var kernel, process float64
	var spent int64
	for b.Loop() {
		b.StopTimer()
		l := newLab(b, 1, false)
		n := l.nodes[0]
		w, _ := wantWithServices(n.Node, 20_000)
		kernel, process = kernel-kernelMemory(b), process-liveHeap()
		b.StartTimer()
		n.plane.Set(w)
		if err := n.plane.apply(b.Context(), false); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		kernel, process, spent = kernel+kernelMemory(b), process+liveHeap(), spent+n.plane.spent.Load()
		b.StartTimer()
	}
	b.ReportMetric(kernel/float64(b.N), "kernel-MB")
	b.ReportMetric(process/float64(b.N), "process-MB")
	b.ReportMetric(float64(spent)/float64(b.N)/1e6, "core-ms/op")
}

// kernelMemory returns the kernel's unreclaimable memory in MB.
func kernelMemory(b *testing.B) (mb float64) {
	b.Helper()
	info, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		b.Fatal(err)
	}
	for line := range strings.Lines(string(info)) {
		if f := strings.Fields(line); slices.Contains([]string{"SUnreclaim:", "VmallocUsed:", "Percpu:"}, f[0]) {
			kb, err := strconv.ParseFloat(f[1], 64)
			if err != nil {
				b.Fatal(err)
			}
			mb += kb / 1000
		}
	}
	return mb
}

// liveHeap returns this process's live heap in MB.
func liveHeap() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1e6
}

// BenchmarkNetworks measures adding and removing a network with 20 local tasks, and a daemon
// restart, on nodes with 50 and 200 such networks.
func BenchmarkNetworks(b *testing.B) {
	for _, networks := range []int{50, 200} {
		l := newLab(b, 1, false)
		n := l.nodes[0]
		with, without := l.want(0), l.want(0)
		for i := range networks {
			subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{11, 1, byte(i), 0}), 24)
			id, a := subnet.String(), subnet.Addr().Next()
			with.Networks = append(with.Networks, Network{ID: id, Subnets: []netip.Prefix{subnet}})
			for range 20 {
				t := Task{ID: a.String(), Attachments: []Attachment{{Network: id, Addrs: []netip.Addr{a}}}}
				with.Tasks, a = append(with.Tasks, t), a.Next()
				n.plane.tasks.Observe(t, true, nil) // pretend that it is attached
			}
			if i == networks-2 {
				without.Networks, without.Tasks = slices.Clone(with.Networks), slices.Clone(with.Tasks)
			}
		}
		for _, restart := range []bool{false, true} {
			b.Run(fmt.Sprintf("networks=%d/restart=%t", networks, restart), func(b *testing.B) {
				var spent int64
				for b.Loop() {
					if restart {
						n.plane = New(Config{Netns: n.netns, TaskDir: l.dir})
					} else {
						with, without = without, with
					}
					n.plane.Set(with)
					before := n.plane.spent.Load()
					if err := n.plane.apply(b.Context(), false); err != nil {
						b.Fatal(err)
					}
					spent += n.plane.spent.Load() - before
				}
				b.ReportMetric(float64(spent)/float64(b.N)/1e6, "core-ms/op")
			})
		}
	}
}
