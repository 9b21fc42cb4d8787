package ingress

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// BenchmarkThroughput runs iperf3 between tasks on two nodes: over a plain VXLAN link between their
// network namespaces, to the task's address, and to the service's VIP.
func BenchmarkThroughput(b *testing.B) {
	l := newLab(b, 2, false)
	l.apply()
	from, to := l.task(0, "from", "front"), l.task(1, "to", "front")
	virtual := l.service(250, to)[0]
	l.apply()
	for i, t := range []Task{from, to} {
		l.ip(l.nodes[i].netns, "link add plain mtu 1450 type vxlan id 99 dstport 4790 local %s remote %s", l.addr4(101+i), l.addr4(102-i))
		l.ip(l.nodes[i].netns, "link set plain netns %s", l.netnsOf(t))
		l.in(l.netnsOf(t), "ip", "addr", "add", fmt.Sprintf("10.9.0.%d/24", 1+i), "dev", "plain")
		l.in(l.netnsOf(t), "ip", "link", "set", "plain", "up")
	}
	compareStreams(b, l,
		stream{"plain", l.netnsOf(from), l.netnsOf(to), netip.MustParseAddr("10.9.0.2")},
		stream{"task", l.netnsOf(from), l.netnsOf(to), in(to, "front")[0]},
		stream{"service", l.netnsOf(from), l.netnsOf(to), virtual})
}

// stream is a TCP connection from one network namespace to an address in another.
type stream struct {
	name, from, to string
	addr           netip.Addr
}

// compareStreams measures the streams in rotation. It reports each stream's throughput, both as an absolute value and
// as a percentage of the previous stream's throughput in the same round.
func compareStreams(b *testing.B, l *lab, streams ...stream) {
	b.Helper()
	needs.Programs(b, "iperf3")
	const rounds = 9
	samples := make(map[string][]float64)
	for b.Loop() {
		for range rounds {
			var before float64
			for i, s := range streams {
				speed := s.measure(l)
				samples[s.name+"-Gbit/s"] = append(samples[s.name+"-Gbit/s"], speed)
				if i > 0 {
					unit := s.name + "-%-of-" + streams[i-1].name
					samples[unit] = append(samples[unit], 100*speed/before)
				}
				before = speed
			}
		}
	}
	for unit, values := range samples {
		reportMedian(b, unit, values)
	}
}

// measure returns the throughput over one second, in Gbit/s.
func (s stream) measure(l *lab) float64 {
	l.t.Helper()
	server := nsenter(s.to, "iperf3", "--server", "--one-off", "--forceflush")
	out, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		l.t.Fatal(err)
	}
	defer func() { _, _ = server.Process.Kill(), server.Wait() }()
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil { // iperf3 prints a line when it is listening
		l.t.Fatalf("start iperf3: %v", err)
	}
	var report struct {
		End struct {
			Received struct {
				Speed float64 `json:"bits_per_second"`
			} `json:"sum_received"`
		}
	}
	text := l.in(s.from, "iperf3", "--client", s.addr.String(), "--time", "1", "--json")
	if err := json.Unmarshal([]byte(text), &report); err != nil || report.End.Received.Speed == 0 {
		l.t.Fatalf("iperf3 says %s: %v", text, err)
	}
	return report.End.Received.Speed / 1e9
}

// reportMedian reports the median of the values, and logs their spread.
func reportMedian(b *testing.B, unit string, values []float64) {
	b.Helper()
	slices.Sort(values)
	b.ReportMetric(values[len(values)/2], unit)
	b.Logf("%s: the interquartile range of %d samples is %.4g to %.4g", unit, len(values), values[len(values)/4], values[len(values)*3/4])
}
