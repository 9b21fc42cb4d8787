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

	"github.com/muster/muster/ingress/namespace"
)

// many publishes ports with three endpoints each on one other node, and gives
// the service of each an address of its own.
func many(self Node, ports int) *Want {
	w := &Want{
		Self:     self,
		Nodes:    []Node{{ID: "other", Index: 2, Underlay: netip.MustParseAddr("10.77.0.102"), Attachments: attached()}},
		Networks: networks("10.88.0.0/13"),
	}
	a := netip.MustParseAddr("10.88.0.1")
	for i := range ports {
		p := Port{Protocol: unix.IPPROTO_TCP, Published: uint16(1000 + i)}
		for range 3 {
			p.Endpoints = append(p.Endpoints, Endpoint{Addr4: netip.AddrPortFrom(a, 80)})
			w.Nodes[0].Attachments[0].Addrs = append(w.Nodes[0].Attachments[0].Addrs, a)
			a = a.Next()
		}
		w.Ports = append(w.Ports, p)
		w.put(serviceOf(p))
	}
	return w
}

// serviceOf has the endpoints of a port.
func serviceOf(p Port) Service {
	s := Service{Virtual: []netip.Addr{netip.AddrFrom4([4]byte{10, 95, byte(p.Published >> 8), byte(p.Published)})}}
	for _, e := range p.Endpoints {
		s.Endpoints = append(s.Endpoints, e.Addr4.Addr())
	}
	return s
}

// TestMany reads back 21,000 endpoints: the library must not lose any.
func TestMany(t *testing.T) {
	l := newLab(t, 1, false)
	n := l.nodes[0]
	n.plane.Set(many(n.Node, 7000))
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
				n.plane.Set(many(n.Node, ports))
				b.StartTimer()
				if err := n.plane.apply(b.Context(), false); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(fmt.Sprintf("endpoints=%d/one", 3*ports), func(b *testing.B) {
			l := newLab(b, 1, false)
			n := l.nodes[0]
			with, without := many(n.Node, ports), many(n.Node, ports-1)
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
			n.plane.Set(many(n.Node, ports))
			for b.Loop() {
				if err := n.plane.apply(b.Context(), true); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// TestChurn changes ports and endpoints at random, each time by the
// difference only, and compares the kernel with the whole.
func TestChurn(t *testing.T) {
	l := newLab(t, 1, false)
	n := l.nodes[0]
	rng := rand.New(rand.NewPCG(1, 2))
	w := many(n.Node, 40)
	for step := range 60 {
		next := *w
		next.Ports, next.Services = nil, byVirtual()
		for _, p := range w.Ports {
			switch k := rng.IntN(6); {
			case k < 4:
				p.Endpoints = p.Endpoints[:k] // none to three
			case k == 4:
				continue
			}
			next.Ports = append(next.Ports, p)
			next.put(serviceOf(p))
		}
		n.plane.Set(&next)
		if err := n.plane.apply(t.Context(), false); err != nil {
			t.Fatalf("step %d: %v", step, err)
		}
		if lines := l.diff(0); len(lines) > 0 {
			t.Fatalf("step %d: the kernel differs: %q", step, lines)
		}
	}
}

// BenchmarkFirstPacket calls a service, each time by a new flow, among few and among
// many others by turns.
func BenchmarkFirstPacket(b *testing.B) {
	const rounds, calls = 50, 100
	few, many := callAmong(b, 10), callAmong(b, 10_000)
	var amongFew, amongMany []float64
	for b.Loop() {
		for range rounds {
			amongFew, amongMany = append(amongFew, few(calls)...), append(amongMany, many(calls)...)
		}
	}
	reportMedian(b, "µs-among-10", amongFew)
	reportMedian(b, "µs-among-10000", amongMany)
}

// callAmong makes a node with a service among others, and a network for each ten of
// them. The result calls it, and returns how long each answer took, in µs.
func callAmong(b *testing.B, others int) func(calls int) []float64 {
	b.Helper()
	l := newLab(b, 1, false)
	l.apply()
	client, server := l.task(0, "client", "front"), l.task(0, "server", "front")
	called := l.service(250, server)[0]
	w, virtual := l.want(0), netip.MustParseAddr("10.128.0.1")
	for i := range others {
		w.put(Service{Virtual: []netip.Addr{virtual}, Endpoints: []netip.Addr{virtual.Next()}})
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
		err := namespace.In(l.of(client), func() error {
			for range calls {
				c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(called, 80)))
				if err != nil {
					return err
				}
				began := time.Now()
				if _, err := l.ask(c); err != nil {
					return err
				}
				took = append(took, time.Since(began).Seconds()*1e6)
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

// services are so many services with three endpoints each on another node, and
// the same without the first endpoint of one of them, and without its task.
func services(self Node, n int) (whole, less *Want) {
	w := &Want{Self: self, Networks: []Network{
		{ID: "ingress", Ingress: true, Subnets: []netip.Prefix{netip.MustParsePrefix("10.88.0.0/13")}},
		{ID: "x", Subnets: []netip.Prefix{netip.MustParsePrefix("10.100.0.0/14")}},
	}}
	attachments := []Attachment{{Network: "ingress"}, {Network: "x"}}
	a, b, virtual := netip.MustParseAddr("10.88.0.1"), netip.MustParseAddr("10.100.0.1"), netip.MustParseAddr("10.102.0.1")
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
	w.put(all...)
	w.Nodes = []Node{{ID: "other", Index: 2, Underlay: netip.MustParseAddr("10.77.0.102"), Attachments: attachments}}

	other, i := *w, n/2
	all[i].Endpoints = all[i].Endpoints[1:]
	other.put(all[i])
	other.Nodes = slices.Clone(w.Nodes)
	other.Nodes[0].Attachments = slices.Clone(attachments)
	for j, a := range attachments {
		other.Nodes[0].Attachments[j].Addrs = slices.Delete(slices.Clone(a.Addrs), 3*i, 3*i+1)
	}
	return w, &other
}

// BenchmarkEndpoint has one endpoint of 10,000 services with three each come or
// go, until the kernel holds it, and compares the kernel with all of them: at a
// glance, and as it does where something differs.
func BenchmarkEndpoint(b *testing.B) {
	l := newLab(b, 1, false)
	n := l.nodes[0]
	with, without := services(n.Node, 10_000)
	n.plane.Set(with)
	if err := n.plane.apply(b.Context(), false); err != nil {
		b.Fatal(err)
	}
	b.Run("glance", func(b *testing.B) {
		spent := n.plane.spent.Load()
		for b.Loop() {
			if !holds(b.Context(), n.plane) {
				b.Fatal("the kernel differs")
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

// BenchmarkChange has endpoints of 10,000 services with three each come and go one
// after the other, and tells how long it takes until the kernel holds each of 1,000
// changes. All the while somebody else changes nftables, so that the kernel is
// looked at as often as it ever is.
func BenchmarkChange(b *testing.B) {
	const changes = 1000
	l := newLab(b, 1, false)
	n := l.nodes[0]
	with, without := services(n.Node, 10_000)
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
			n.plane.watcher.notice()
			began := time.Now()
			n.plane.Set(&next)
			for got := uint64(0); got != next.Index; {
				got = <-n.applied
			}
			took = append(took, time.Since(began))
			time.Sleep(10 * time.Millisecond) // as they come, and not one more for each that is made
		}
	}
	slices.Sort(took)
	for name, share := range map[string]int{"p50": 500, "p99": 990, "p99.9": 999} {
		b.ReportMetric(float64(took[len(took)*share/1000].Microseconds())/1000, name+"-ms")
	}
	b.ReportMetric(float64(n.plane.Repairs()), "repairs")
}

// BenchmarkLoad gives a node 20,000 services with three endpoints each, and tells
// what memory that takes of the kernel and of this process.
func BenchmarkLoad(b *testing.B) {
	var kernel, process float64
	var spent int64
	for b.Loop() {
		b.StopTimer()
		l := newLab(b, 1, false)
		n := l.nodes[0]
		w, _ := services(n.Node, 20_000)
		kernel, process = kernel-kernelMemory(b), process-heap()
		b.StartTimer()
		n.plane.Set(w)
		if err := n.plane.apply(b.Context(), false); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		kernel, process, spent = kernel+kernelMemory(b), process+heap(), spent+n.plane.spent.Load()
		b.StartTimer()
	}
	b.ReportMetric(kernel/float64(b.N), "kernel-MB")
	b.ReportMetric(process/float64(b.N), "process-MB")
	b.ReportMetric(float64(spent)/float64(b.N)/1e6, "core-ms/op")
}

// kernelMemory is what the kernel has that it cannot give back, in MB.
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

// heap is what this process holds, in MB.
func heap() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1e6
}

// BenchmarkNetworks has a network with 20 tasks here come and go, and the daemon
// begin anew, on a node with 50 and with 200 of them.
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
				n.plane.attached[t.ID] = t // as if it were there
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
