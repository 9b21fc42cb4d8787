package samplelog

import (
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/proto/id"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// fleet is the subjects of a node on which every service and route is busy. Ten services are in the stack "shop0", and
// every fifth has a volume.
type fleet struct {
	subjects []*samplespb.Subject
	random   *rand.Rand
}

func newFleet(services, routes int) fleet {
	f := fleet{random: rand.New(rand.NewPCG(1, 2))}
	for i := range services {
		stack := fmt.Sprint("shop", i/10)
		name, owner := fmt.Sprint(stack, "_service", i), id.New()
		f.subjects = append(f.subjects, &samplespb.Subject{Kind: samples.Service, Id: owner, Name: name})
		if i%(services/routes) == 0 {
			f.subjects = append(f.subjects, &samplespb.Subject{Kind: samples.Route, Id: owner, Name: name, Host: name + ".example.org", Path: "/"})
		}
		if i%5 == 0 {
			labels := map[string]string{"com.docker.stack.namespace": stack}
			f.subjects = append(f.subjects, &samplespb.Subject{Kind: samples.Volume, Id: midnight.String(), Name: name, Stack: stack, Labels: labels})
		}
	}
	return f
}

// record gives each route about 100 requests per second, with every status class and ten buckets of durations.
func (f fleet) record(n int) record {
	r := record{span: span{minute(n), 60, 60}}
	for _, s := range f.subjects {
		size := 1<<26 + f.random.Uint64N(1<<30)
		v := usageValues(&samplespb.Point{DiskBytes: 10 * size})
		switch s.GetKind() {
		case samples.Service:
			v = usageValues(&samplespb.Point{Tasks: 2, Cores: f.random.Float32(), MemoryBytes: size, PeakMemoryBytes: size, MemoryLimitBytes: 1 << 31, DiskBytes: size})
		case samples.Route:
			v = make(values, routeWidth)
			for i := range durationsAt + 10 {
				v[i] = f.random.Uint64N(1200)
			}
			v[requestsAt] = 6000
		default:
		}
		r.rows = append(r.rows, row{s, v})
	}
	return r
}

// BenchmarkWeek reports the size of a week's files, and the time to load the week: the node's read, the manager's merge,
// and the encoding and decoding of both responses.
func BenchmarkWeek(b *testing.B) {
	const week = int(samples.Retention / time.Minute)
	for _, services := range []int{100, 1000} {
		b.Run(fmt.Sprintf("%d services", services), func(b *testing.B) {
			l, f := New(b.TempDir()), newFleet(services, services/2)
			for n := range week + 60 {
				mustAppend(b, l, f.record(n))
			}
			var bytes int64
			for _, file := range l.list() {
				info, err := os.Stat(l.path(file))
				if err != nil {
					b.Fatal(err)
				}
				bytes += info.Size()
			}
			p, err := samples.Resolve(&samplespb.GetHistoryRequest{Since: timestamppb.New(midnight)}, minute(week+60))
			if err != nil {
				b.Fatal(err)
			}
			for name, sel := range map[string]*samplespb.Selector{"stack": {Stacks: []string{"shop0"}}, "all": nil} {
				b.Run(name, func(b *testing.B) {
					start := cpuTime()
					for b.Loop() {
						load(b, l, p, sel)
					}
					b.ReportMetric((cpuTime()-start).Seconds()/float64(b.N), "cpu-s/op")
					b.ReportMetric(float64(bytes)/1e6, "MB/week")
				})
			}
		})
	}
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func load(b *testing.B, l *Log, p samples.Period, sel *samplespb.Selector) {
	b.Helper()
	found, err := l.read(b.Context(), p, sel)
	if err != nil {
		b.Fatal(err)
	}
	merger, node := samples.NewMerger(p), samples.Node{ID: "n"}
	merger.AddGaps(node, found.gaps())
	err = found.send(func(series []*samplespb.Series) error {
		received := new(samplespb.ReadSamplesResponse)
		transmit(b, &samplespb.ReadSamplesResponse{Series: series}, received)
		return merger.AddSeries(node, received.GetSeries())
	})
	if err != nil {
		b.Fatal(err)
	}
	var points int
	_ = merger.Send(func(*samplespb.Subject) bool { return true }, func(r *samplespb.GetHistoryResponse) error {
		transmit(b, r, new(samplespb.GetHistoryResponse))
		for _, s := range r.GetSeries() {
			points += len(s.GetPoints())
		}
		return nil
	})
	if points < 17*p.Len() {
		b.Fatalf("only %d points in %d steps", points, p.Len())
	}
}

func transmit(b *testing.B, from, to proto.Message) {
	b.Helper()
	data, err := proto.Marshal(from)
	if err != nil || proto.Unmarshal(data, to) != nil {
		b.Fatal("cannot encode a response", err)
	}
}

// BenchmarkAppend reports the time that a node spends each minute to store 100 services and 50 routes.
func BenchmarkAppend(b *testing.B) {
	l, r := New(b.TempDir()), newFleet(100, 50).record(0)
	for n := 0; b.Loop(); n++ {
		r.minute = minute(n)
		mustAppend(b, l, r)
	}
}
