package examine

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/trouble"
)

// faultyNode fails the probe for one cause.
type faultyNode struct {
	stuckKernel

	cause atomic.Int32
}

func (n *faultyNode) lines(cause whypb.Cause) []string {
	if n.cause.Load() != int32(cause) {
		return nil
	}
	return []string{"broken"}
}

func (n *faultyNode) Diff(context.Context) ([]string, error) {
	return n.lines(whypb.Cause_CAUSE_MESH_DRIFT), nil
}

type faultyNames struct{ *faultyNode }

func (n faultyNames) Probe(context.Context) []string { return n.lines(whypb.Cause_CAUSE_LOOKUP_FAILED) }

func (n *faultyNode) gossip() (found []*whypb.Finding) {
	for _, line := range n.lines(whypb.Cause_CAUSE_GOSSIP_BLOCKED) {
		found = append(found, &whypb.Finding{Cause: whypb.Cause_CAUSE_GOSSIP_BLOCKED, Text: line, PeerId: "b"})
	}
	return found
}

func TestFailedProbeIsListedUntilItPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, u := new(faultyNode), new(FollowUp)
		w := trouble.New(slog.New(slog.DiscardHandler), trouble.Check{Look: u.Look, Warning: true, Before: trouble.Doctor})
		s := &Server{Plane: n, Names: faultyNames{n}, Gossip: n.gossip, FollowUp: u, Failures: w.Failures, Recheck: w.Recheck}
		go func() { _ = w.Run(t.Context()) }()
		go func() { _ = s.RepeatProbes(t.Context(), func() bool { return false }) }()
		for _, cause := range []whypb.Cause{whypb.Cause_CAUSE_MESH_DRIFT, whypb.Cause_CAUSE_LOOKUP_FAILED, whypb.Cause_CAUSE_GOSSIP_BLOCKED} {
			n.cause.Store(int32(cause))
			for range 2 { // the second diagnosis has the finding twice, and must pair them
				if _, found, err := s.Diagnose(t.Context()); err != nil || len(found) > 1 {
					t.Errorf("%s: diagnosed %v, %v", cause, found, err)
				}
				time.Sleep(3 * followUpPeriod)
				if got := w.Failures(); len(got) != 1 || evidenceOf(got[0]).GetCause() != cause {
					t.Errorf("%s: listed %v", cause, got)
				}
			}
			n.cause.Store(0)
			time.Sleep(2 * followUpPeriod)
			if got := w.Failures(); len(got) != 0 {
				t.Errorf("%s: after the repair, listed %v", cause, got)
			}
		}
	})
}

func TestPassiveEvidenceStartsTheProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, u, suspect := new(faultyNode), new(FollowUp), new(atomic.Bool)
		s := &Server{Plane: n, Gossip: n.gossip, FollowUp: u, Failures: new(trouble.Watch).Failures}
		go func() { _ = s.RepeatProbes(t.Context(), suspect.Load) }()
		n.cause.Store(int32(whypb.Cause_CAUSE_MESH_DRIFT))
		for _, want := range []bool{false, true} {
			suspect.Store(want)
			time.Sleep(2 * followUpPeriod)
			if err := u.Look(t.Context()); (err != nil) != want {
				t.Errorf("with evidence %t, listed %v", want, err)
			}
		}
	})
}
