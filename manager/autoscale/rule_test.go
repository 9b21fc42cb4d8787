package autoscale

import (
	"errors"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/proto/autoscale"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

type policy = clusterpb.AutoscalePolicy

// service returns a service with a published port.
func service(replicas uint32, p *policy) *clusterpb.Service {
	s := &clusterpb.ServiceSpec{Ports: []*clusterpb.Port{{Target: 80}}}
	spec.SetReplicas(s, replicas)
	return &clusterpb.Service{Spec: s, Autoscale: &clusterpb.Autoscale{Policy: p}}
}

func TestReplicasForOneMetric(t *testing.T) {
	const cpu, connections = autoscale.CPU, autoscale.Connections
	for _, tt := range []struct {
		name, metric     string
		target           float64
		samples          []float64
		missing, unready int
		current, want    uint32
	}{
		{"up", cpu, 30, []float64{30, 50, 70}, 0, 0, 3, 5},
		{"down", cpu, 50, []float64{10, 30, 50, 25, 25}, 0, 0, 5, 3},
		{"at the upper edge of the tolerance", cpu, 50, []float64{55, 55}, 0, 0, 2, 2},
		{"above the tolerance", cpu, 50, []float64{56, 55}, 0, 0, 2, 3},
		{"at the lower edge of the tolerance", cpu, 50, slices.Repeat([]float64{45}, 10), 0, 0, 10, 10},
		{"rounding errors add no replica", cpu, 0.1, []float64{0.1, 0.2}, 0, 0, 2, 3},
		{"unready replicas will absorb the load", cpu, 50, []float64{100}, 0, 2, 3, 3},
		{"unready replicas are not enough", cpu, 30, []float64{50, 70}, 0, 1, 3, 4},
		{"scale-down ignores unready replicas", cpu, 50, []float64{10, 30, 50}, 0, 2, 5, 2},
		{"scale-up counts missing samples as idle", cpu, 50, []float64{105}, 1, 0, 2, 2},
		{"scale-up despite missing samples", cpu, 50, []float64{200}, 1, 0, 2, 4},
		{"scale-down counts missing samples as 100%", cpu, 50, []float64{10, 10, 10}, 1, 0, 4, 3},
		{"missing samples count as a target above 100%", cpu, 300, []float64{10, 10}, 1, 0, 3, 2},
		{"missing samples never reverse a scale-down", cpu, 20, []float64{10}, 2, 0, 3, 3},
		{"missing connection samples count as the target", connections, 10, []float64{1, 1}, 1, 0, 3, 2},
		{"extra rollout tasks do not cause a scale-up", cpu, 50, []float64{40, 40, 40, 40}, 0, 0, 2, 2},
		{"overload never scales down", cpu, 50, []float64{100}, 0, 0, 5, 5},
		{"no sample", cpu, 50, nil, 3, 0, 3, 3},
	} {
		l := load{ready: len(tt.samples) + tt.missing, unready: tt.unready, samples: map[string][]float64{tt.metric: tt.samples}}
		if got := compare(autoscale.Target{Name: tt.metric, Value: tt.target}, l, tt.current); got.GetReplicas() != tt.want {
			t.Errorf("%s: %v, want %d replicas", tt.name, got, tt.want)
		}
	}
}

func TestRecommend(t *testing.T) {
	cpu := func(values ...float64) map[string][]float64 { return map[string][]float64{autoscale.CPU: values} }
	queue, down := &clusterpb.ExternalMetric{Target: 10}, errors.New("down")
	both, sleepy := &policy{Min: 2, Max: 8, CpuPercent: 50, Metric: queue}, &policy{Max: 8, CpuPercent: 50}
	consumer := &policy{Max: 8, CpuPercent: 50, Metric: queue}
	portless := func(replicas uint32, p *policy) *clusterpb.Service {
		svc := service(replicas, p)
		svc.Spec.Ports = nil
		return svc
	}
	for _, tt := range []struct {
		svc    *clusterpb.Service
		load   load
		want   uint32
		reason string
	}{
		{service(2, both), load{ready: 2, samples: cpu(90, 90), external: 30}, 4, "cpu at 90% (target 50%) calls for 4"},
		{service(2, both), load{ready: 2, samples: cpu(90, 90), external: 51}, 6, "metric at 51 (target 10 per replica) calls for 6"},
		{service(2, both), load{ready: 2, samples: cpu(1, 1), external: 21}, 2, "metric at 21 (target 10 per replica) calls for 2"},
		{service(2, both), load{external: 1e300}, 8, "metric at 1e+300 (target 10 per replica) calls for 4294967295; the maximum is 8"},
		{service(3, both), load{ready: 3, samples: cpu(1, 1, 1)}, 2, "cpu at 1% (target 50%) calls for 1; the minimum is 2"},
		{service(3, both), load{ready: 3, samples: cpu(1, 1, 1), externalErr: down}, 3, "metric unknown: down"},
		{service(3, both), load{ready: 2, unready: 1, samples: cpu(250), externalErr: down}, 5, "cpu at 250% (target 50%, 1 not measured, 1 not ready) calls for 5"},
		{service(2, sleepy), load{ready: 2, samples: cpu(1, 1), idle: 2}, 0, "it gets no connections"},
		{service(2, sleepy), load{ready: 2, samples: cpu(1, 1), idle: 1}, 1, "cpu at 1% (target 50%) calls for 1"},
		{service(2, sleepy), load{ready: 2, samples: cpu(50, 50), idle: 2}, 2, "cpu at 50% (target 50%) calls for 2"},
		{service(1, sleepy), load{unready: 1}, 1, "cpu unknown: no replica is ready"},
		{service(1, sleepy), load{ready: 1, nodeErr: down}, 1, "cpu unknown: down"},
		{service(2, &policy{Min: 1, Max: 8, MemoryPercent: 50}), load{ready: 2}, 2, "memory unknown: the service has no memory limit or reservation"},
		{service(0, sleepy), load{}, 0, "a connection will start a replica"},
		{service(1, &policy{Max: 1}), load{}, 1, "no target is set; one replica is kept until it is confirmed idle"},
		{service(1, consumer), load{ready: 1, samples: cpu(1), idle: 1, external: 1}, 1, "metric at 1 (target 10 per replica) calls for 1"},
		{portless(0, sleepy), load{}, 1, "nothing would start it again from zero"},
		{portless(1, consumer), load{ready: 1, samples: cpu(1)}, 0, "the metric is 0"},
		{portless(0, consumer), load{external: 25}, 3, "metric at 25 (target 10 per replica) calls for 3"},
		{portless(0, consumer), load{externalErr: down}, 0, "metric unknown: down"},
	} {
		if got, _ := recommend(tt.svc, tt.load); got != (choice{tt.want, tt.reason}) {
			t.Errorf("%+v: got %v, want %d: %s", tt.load, got, tt.want, tt.reason)
		}
	}
}

// TestDecide feeds a service of 4 replicas one recommendation per second.
func TestDecide(t *testing.T) {
	none, two := durationpb.New(0), durationpb.New(2*time.Second)
	for _, tt := range []struct {
		name              string
		policy            *policy
		rollout           bool
		recommended, want []uint32
	}{
		{"one step at most doubles", &policy{DownWindow: none}, false, []uint32{20, 20, 20, 20}, []uint32{4, 8, 16, 20}},
		{"one step may always add four", &policy{DownWindow: none}, false, []uint32{1, 1, 9}, []uint32{4, 1, 5}},
		{"steps", &policy{DownWindow: none, UpStep: 1, DownStep: 4}, false, []uint32{9, 9, 9, 0, 0}, []uint32{4, 5, 6, 2, 0}},
		{"maximum step size", &policy{DownWindow: none, UpStep: 1<<32 - 1}, false, []uint32{99, 99}, []uint32{4, 99}},
		{"waits for a full window of history", &policy{DownWindow: two}, false, []uint32{1, 1, 1}, []uint32{4, 4, 1}},
		{"scales down to the highest value in the window", &policy{DownWindow: two}, false, []uint32{4, 1, 3, 1, 1, 1}, []uint32{4, 4, 4, 3, 3, 1}},
		{"scales up to the lowest value in the window", &policy{UpWindow: two, DownWindow: two}, false, []uint32{8, 8, 4, 6, 8, 8, 8}, []uint32{4, 4, 4, 4, 4, 6, 8}},
		{"no scale-down during a rollout", &policy{DownWindow: none}, true, []uint32{1, 1, 6, 1}, []uint32{4, 4, 6, 6}},
	} {
		svc := service(4, tt.policy)
		if tt.rollout {
			svc.Update = &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING}
		}
		var h history
		var got []uint32
		for i, n := range tt.recommended {
			var c choice
			c, h = decide(svc, choice{replicas: n}, h, time.Unix(int64(i), 0))
			if (c.replicas != n) != (c.reason != "") || len(h) > 3 {
				t.Errorf("%s: decision %v for %d replicas, with %d history entries", tt.name, c, n, len(h))
			}
			spec.SetReplicas(svc.GetSpec(), c.replicas)
			got = append(got, c.replicas)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestConnectionBetweenRoundsCountsAsActivity(t *testing.T) {
	task := &clusterpb.Task{Attachments: []*clusterpb.Attachment{{Addresses: []string{"10.0.0.2", "fd00::2"}}}}
	for start, want := range map[time.Duration]int{0: 0, 14 * time.Second: 0, 16 * time.Second: 1} {
		l := load{samples: make(map[string][]float64)}
		traffic := map[string]*autoscalepb.Traffic{"fd00::2": {Idle: durationpb.New(start)}}
		if l.addTraffic(task, &autoscalepb.MeasureTrafficResponse{Traffic: traffic}, 15*time.Second); l.idle != want {
			t.Errorf("the last connection started %v ago: %d idle, want %d", start, l.idle, want)
		}
	}
}

func TestAlarmReportsLastingConditionOnce(t *testing.T) {
	rounds := map[rune]*autoscalepb.Measurement{'.': {Replicas: 2}, '?': {Err: "down"}, '^': {Replicas: 3}}
	var a alarm
	var got []condition
	for _, r := range "??....^^^^.^^^???..." {
		if c, _ := conditionOf(service(2, &policy{Max: 2}), []*autoscalepb.Measurement{rounds[r]}); a.observe(c) {
			got = append(got, c)
		}
	}
	if want := []condition{limited, unmeasured, following}; !slices.Equal(got, want) {
		t.Errorf("reported %v, want %v", got, want)
	}
}
