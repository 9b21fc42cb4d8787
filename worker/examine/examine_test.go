package examine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/proto/id"
	logspb "github.com/muster/muster/proto/logs/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/trouble"
)

// stuckKernel serves logs, but its Diff blocks until the channel is closed.
type stuckKernel chan struct{}

func (k stuckKernel) Diff(context.Context) ([]string, error) { <-k; return nil, nil }

func (stuckKernel) Probe(context.Context) []ingress.Finding { return nil }

func (stuckKernel) Silent(_ context.Context, _ string, ports []uint16) ([]uint16, error) {
	return ports, nil
}

func (stuckKernel) Read(_ context.Context, _ string, _ *logspb.LogOptions, emit func(*logspb.LogMessage) error) error {
	return emit(&logspb.LogMessage{Data: []byte("bye\xff\n")})
}

func TestHungCheckDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := make(stuckKernel)
		defer close(k)
		s := &Server{Plane: k, Logs: k, Failures: new(trouble.Watch).Failures, Expires: time.Now, LeaderIndex: func() uint64 { return 0 }}
		r, err := s.Examine(t.Context(), &whypb.ExamineRequest{Probe: true, ContainerId: id.New(), Ports: []uint32{80}})
		got := fmt.Sprint(r.GetIncomplete(), r.GetLastLines(), r.GetSilentPorts(), err)
		if want := "[network probes: no result in 10s] [bye\uFFFD] [80] <nil>"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestBadRequests(t *testing.T) {
	for _, r := range []*whypb.ExamineRequest{
		{ContainerId: ".."}, {ContainerId: id.New() + "./../x"}, {Ports: []uint32{80}}, {ContainerId: id.New(), Ports: []uint32{65536}},
	} {
		if _, err := new(Server).Examine(t.Context(), r); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%v: %v", r, err)
		}
	}
}

func TestWithTroubles(t *testing.T) {
	var got []string
	for _, f := range withFailures([]trouble.Failure{
		{Check: trouble.Check{Name: "containerd", Cause: whypb.Cause_CAUSE_CONTAINERD_HUNG}, Err: errors.New("silent")},
		{Check: trouble.Check{Name: "state"}, Err: fmt.Errorf("write: %w", syscall.ENOSPC)},
		{Check: trouble.Check{Name: "names", Cause: whypb.Cause_CAUSE_DNS_FAILED}, Err: errors.New("no resolver")},
		{Check: trouble.Check{Name: "route", Warning: true}, Err: errors.New("covered")},
		{Check: trouble.Check{Name: "firewall", Warning: true}, Err: &ingress.Finding{Fault: ingress.ForwardDropped, Text: "drops"}},
	}, []*whypb.Finding{
		{Cause: whypb.Cause_CAUSE_LOOKUP_FAILED, Text: "an effect"},
		{Cause: whypb.Cause_CAUSE_FORWARD_DROP, Text: "other words"},
		{Cause: whypb.Cause_CAUSE_TUNNEL_CLOSED, Text: "closed", PeerId: "b"},
	}) {
		got = append(got, f.GetCause().String()+" "+f.GetText())
	}
	if diff := cmp.Diff([]string{
		"CAUSE_CONTAINERD_HUNG containerd: silent", "CAUSE_DISK_FULL state: write: no space left on device",
		"CAUSE_DNS_FAILED names: no resolver", "CAUSE_NODE_WARNING route: covered", "CAUSE_FORWARD_DROP drops", "CAUSE_TUNNEL_CLOSED closed",
	}, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestProbeEndsRepairedFailures(t *testing.T) {
	k := make(stuckKernel)
	close(k)
	var fault error = &ingress.Finding{Fault: ingress.ForwardDropped, Text: "drops"}
	w := trouble.New(slog.New(slog.DiscardHandler), trouble.Check{Before: trouble.Doctor, Look: func(context.Context) error { return fault }})
	s := &Server{Plane: k, Failures: w.Failures, Recheck: w.Recheck}
	for _, want := range []int{1, 0} {
		if _, got, err := s.Diagnose(t.Context()); err != nil || len(got) != want {
			t.Errorf("got %v, %v; want %d findings", got, err, want)
		}
		fault = nil
	}
}
