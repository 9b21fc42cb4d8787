package examine

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/wait"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/trouble"
)

const followUpPeriod = 10 * time.Second

// maxFollowed limits the reported failures, which would otherwise grow with the number of peers.
const maxFollowed = 8

// FollowUp holds the results of the probes of drift, the resolver and gossip, which cost too much to run all the time.
// Once a diagnosis or passive evidence suggests a failure, [Server.RepeatProbes] repeats them until they pass. The zero
// value is ready to use.
type FollowUp struct {
	due   atomic.Bool
	found atomic.Pointer[[]*whypb.Finding]
}

// Look is the probe of a [trouble.Check] that puts the results into the node's list. It does no I/O.
func (u *FollowUp) Look(context.Context) error {
	var errs []error
	if found := u.found.Load(); found != nil && u.due.Load() {
		for _, f := range *found {
			errs = append(errs, &finding.Error{Cause: f.GetCause(), Text: f.GetText(), PeerID: f.GetPeerId(), Commands: f.GetCommands()})
		}
	}
	return errors.Join(errs...)
}

// RepeatProbes serves s.FollowUp until ctx is done. In each period, it calls suspect for the passive evidence.
func (s *Server) RepeatProbes(ctx context.Context, suspect func() bool) error {
	isSame := func(a, b *whypb.Finding) bool { return a.GetCause() == b.GetCause() && a.GetPeerId() == b.GetPeerId() }
	for u := s.FollowUp; wait.Sleep(ctx, followUpPeriod); {
		var found []*whypb.Finding
		if suspect() || u.due.Load() {
			differences, _ := persistentDifferences(ctx, s.Plane.Diff) // another check reports a failed data plane
			found = slices.DeleteFunc(slices.Concat(driftOf(differences), s.lookups(ctx), s.Gossip()), s.isExplained)
			found = found[:min(len(found), maxFollowed)]
			u.due.Store(len(found) > 0)
		}
		if old := u.found.Load(); old == nil || !slices.EqualFunc(*old, found, isSame) { // each new text is a raft write
			u.found.Store(&found)
		}
	}
	return nil
}

// isExplained reports whether a check has found the cause of a probe's failure, which could otherwise outlast it.
func (s *Server) isExplained(probed *whypb.Finding) bool {
	return slices.ContainsFunc(s.Failures(), func(failure trouble.Failure) bool {
		f := failure.Finding()
		return (f.GetPeerId() == "" || f.GetPeerId() == probed.GetPeerId()) && slices.Contains(finding.KindOf(f).Explains, probed.GetCause())
	})
}
