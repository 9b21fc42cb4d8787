package notify

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// These limits keep a full queue within one command, and a receiver within one snapshot item.
const (
	maxQueue = 200
	maxOpen  = 2000
	maxName  = 255
	maxText  = 1000
)

// plan returns the notifications that bring a receiver up to date, as far as they fit into its queue. Starts come
// before ends, and errors before warnings. An open finding that is silenced gets a mark, which is not queued.
func plan(r *clusterpb.Receiver, d damper, unknown func(*clusterpb.Finding) bool, now time.Time) []*clusterpb.Notification {
	var starts, ends, marks []*clusterpb.Notification
	for id, h := range d {
		severity := h.finding.GetSeverity()
		lostWrites := finding.CauseOf(h.finding.GetCode()) == whypb.Cause_CAUSE_FAILED_OVER
		wanted := severity == finding.SeverityError || lostWrites || !r.GetSpec().GetErrorsOnly()
		open, isSilenced := r.GetOpen()[id], h.finding.GetSilence() != nil
		hasGrown := open != nil && finding.HasNewPart(h.finding, open) && now.Sub(h.grownAt) >= partHold
		isNews := severity > open.GetSeverity() || open.GetSilence() != nil || hasGrown
		switch {
		case isSilenced && open != nil && open.GetSilence() == nil:
			mark := &clusterpb.Finding{Silence: &clusterpb.Silence{Id: h.finding.GetSilence().GetId()}}
			marks = append(marks, &clusterpb.Notification{FindingId: id, Finding: mark})
		case !isSilenced && wanted && isNews && h.active && h.present && now.Sub(h.raisedAt) >= startHold:
			starts = append(starts, &clusterpb.Notification{FindingId: id, Finding: h.finding})
		}
	}
	for id, f := range r.GetOpen() {
		if at, ended := d.ended(id, now); ended && !unknown(f) {
			ends = append(ends, &clusterpb.Notification{FindingId: id, Finding: f, EndedAt: timestamppb.New(at)})
		}
	}
	free := maxQueue - len(r.GetQueue())
	starts = mostSevere(withinOpenLimit(r, starts), free)
	for _, n := range starts {
		// The parts that have recovered stay, so that a flapping one is sent once.
		parts := finding.Parts(r.GetOpen()[n.GetFindingId()].GetAffected(), n.GetFinding().GetAffected())
		n.Finding = truncate(n.GetFinding(), now)
		n.Finding.Affected = parts
	}
	return slices.Concat(marks, starts, mostSevere(ends, free-len(starts)))
}

func mostSevere(list []*clusterpb.Notification, limit int) []*clusterpb.Notification {
	slices.SortFunc(list, func(a, b *clusterpb.Notification) int {
		return cmp.Or(
			cmp.Compare(b.GetFinding().GetSeverity(), a.GetFinding().GetSeverity()),
			cmp.Compare(a.GetFinding().GetSubject().GetName(), b.GetFinding().GetSubject().GetName()),
			cmp.Compare(a.GetFindingId(), b.GetFindingId()),
		)
	})
	return list[:min(len(list), max(limit, 0))]
}

// truncate returns a copy of f in which each text is one line of limited length.
func truncate(f *clusterpb.Finding, now time.Time) *clusterpb.Finding {
	line := func(s string, limit int) string { return text.Clean(text.Printable(s), limit) }
	s := f.GetSubject()
	short := &clusterpb.Finding{
		Code: line(f.GetCode(), maxName), Severity: f.GetSeverity(), StartedAt: cmp.Or(f.GetStartedAt(), timestamppb.New(now)),
		Subject: &clusterpb.FindingSubject{Kind: s.GetKind(), Id: line(s.GetId(), maxName), Name: line(s.GetName(), maxName)},
		Cause:   line(f.GetCause(), maxText), Remedy: line(f.GetRemedy(), maxText), Key: line(f.GetKey(), maxName), PeerId: line(f.GetPeerId(), maxName),
	}
	// A truncated command could do harm, so commands are sent completely or not at all.
	if all := strings.Join(f.GetCommands(), " "); all == line(all, maxText) {
		short.Commands = f.GetCommands()
	}
	return short
}

// withinOpenLimit returns the escalations, which open no finding, and the most severe other starts that maxOpen allows.
func withinOpenLimit(r *clusterpb.Receiver, starts []*clusterpb.Notification) (kept []*clusterpb.Notification) {
	open := len(r.GetOpen())
	for _, n := range mostSevere(starts, len(starts)) {
		if r.GetOpen()[n.GetFindingId()] != nil {
			kept = append(kept, n)
		} else if open < maxOpen {
			kept = append(kept, n)
			open++
		}
	}
	return kept
}
