package timeline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/journal/milestone"
)

const (
	// minGap is the shortest time without a leader that is a gap. Nodes report the events of an ordinary election late,
	// but lose none.
	minGap = 10 * time.Second
	// maxNodes is the number of nodes that a description lists.
	maxNodes = 3
)

// line is a milestone with the repetitions on other nodes.
type line struct {
	*eventspb.Milestone

	// nodes are the names of the nodes on which the tasks of a service have run.
	nodes []string
}

// linesOf returns the lines of a subject's ordered milestones. A node's are not folded, because its timeline omits the
// deploys that separate them.
func linesOf(s subject, list []*eventspb.Milestone) (lines []line) {
	if s.kind != event.Node {
		return withoutParts(fold(list))
	}
	for _, m := range list {
		lines = append(lines, line{Milestone: m})
	}
	return lines
}

// fold joins the repetitions that the record keeps apart by their nodes. The list must be ordered.
func fold(list []*eventspb.Milestone) (lines []line) {
	repeatable := make(map[string]map[string]int) // indexes of lines, by service ID and action
	for _, m := range list {
		e := m.GetFirst()
		if milestone.Interrupts(e) {
			delete(repeatable, e.GetId())
		}
		if e.GetType() != event.Service || e.GetNodeName() == "" {
			lines = append(lines, line{Milestone: m})
			continue
		}
		if i, ok := repeatable[e.GetId()][e.GetAction()]; ok && lines[i].includes(e) {
			lines[i].Milestone = milestone.Extend(lines[i].Milestone, m)
			if !slices.Contains(lines[i].nodes, e.GetNodeName()) {
				lines[i].nodes = append(lines[i].nodes, e.GetNodeName())
			}
			continue
		}
		if repeatable[e.GetId()] == nil {
			repeatable[e.GetId()] = make(map[string]int)
		}
		repeatable[e.GetId()][e.GetAction()] = len(lines)
		lines = append(lines, line{m, []string{e.GetNodeName()}})
	}
	return lines
}

// includes reports whether a repetition on another node has started during the line, or soon after it.
func (l line) includes(e *eventspb.Event) bool {
	isDuring := e.GetTime().AsTime().Before(milestone.Latest(l.Milestone).GetTime().AsTime())
	return isDuring || milestone.Continues(l.Milestone, e)
}

// entries returns the entry of a line. A finding has a second one for its end, and a new leader for the time without one.
func (l line) entries() []*eventspb.TimelineEntry {
	e := l.GetFirst()
	entry := &eventspb.TimelineEntry{
		Time: timestamppb.New(record.Time(e)), Kind: milestone.KindOf(e), Type: record.Type(e), Name: e.GetName(), Count: 1 + l.GetRepeats(),
	}
	if e.GetType() == event.Finding {
		return l.findingEntries(entry)
	}
	entry.By, entry.Description, entry.Severity = e.GetBy(), l.describe(), milestone.SeverityOf(e)
	entry.Revision, _ = strconv.ParseUint(e.GetAttributes()[milestone.Revision], 10, 64) // most events have none
	if l.GetRepeats() > 0 {
		entry.EndedAt = milestone.Latest(l.Milestone).GetTime()
	}
	if since, until := leaderlessSince(e), e.GetTime().AsTime(); !since.IsZero() {
		return []*eventspb.TimelineEntry{gap(since, until, "no leader for up to "+formatDuration(until.Sub(since))+": entries are missing or late"), entry}
	}
	return []*eventspb.TimelineEntry{entry}
}

func (l line) describe() string {
	first, last := l.GetFirst(), milestone.Latest(l.Milestone)
	description, notes := first.GetReason(), ""
	if len(l.nodes) > 0 {
		notes = " on " + text.List(l.nodes, maxNodes)
	}
	if l.GetRepeats() > 0 {
		notes = fmt.Sprintf(" %d times in %s%s", 1+l.GetRepeats(), formatDuration(last.GetTime().AsTime().Sub(first.GetTime().AsTime())), notes)
	}
	if last.GetReason() != first.GetReason() {
		notes += "; last: " + last.GetReason()
	}
	if notes == "" {
		return description
	}
	return description + " (" + notes[1:] + ")"
}

func (l line) findingEntries(start *eventspb.TimelineEntry) []*eventspb.TimelineEntry {
	f, last := record.Finding(l.GetFirst()), milestone.Latest(l.Milestone)
	cause, end := last.GetReason(), record.Time(last)
	if l.GetLast().GetAction() == record.Escalated { // that event has the cause of the error
		cause = f.GetCause()
	}
	start.Code, start.Severity, start.Description = f.GetCode(), f.GetSeverity(), f.GetCode()+": "+cause
	if isOverflow(last) {
		start.Kind, start.Severity, start.Description = eventspb.TimelineEntry_KIND_GAP, 0, cause
	}
	if milestone.IsOpenFinding(l.Milestone) {
		start.Description += " (ongoing)"
		return []*eventspb.TimelineEntry{start}
	}
	start.EndedAt = timestamppb.New(end)
	if last.GetAction() != record.Ended || isOverflow(last) {
		return []*eventspb.TimelineEntry{start}
	}
	return []*eventspb.TimelineEntry{start, {
		Time: start.GetEndedAt(), Kind: eventspb.TimelineEntry_KIND_RESOLVED, Type: start.GetType(), Name: start.GetName(), Count: 1, Code: f.GetCode(),
		Description: f.GetCode() + " ended after " + formatDuration(end.Sub(f.GetStartedAt().AsTime())),
	}}
}

func isOverflow(e *eventspb.Event) bool {
	return e.GetType() == event.Finding && record.Type(e) == event.Cluster && record.Finding(e).GetCode() == record.Overflow
}

// leaderlessSince returns the start of the gap before the event of a new leader, or the zero time.
func leaderlessSince(e *eventspb.Event) time.Time {
	value, isSet := e.GetAttributes()[attrLastLeader]
	if !isSet {
		return time.Time{}
	}
	since, err := time.Parse(time.RFC3339, value)
	if err != nil || e.GetTime().AsTime().Sub(since) < minGap {
		return time.Time{}
	}
	return since
}

func gap(start, end time.Time, description string) *eventspb.TimelineEntry {
	return &eventspb.TimelineEntry{
		Time: timestamppb.New(start), EndedAt: timestamppb.New(end), Kind: eventspb.TimelineEntry_KIND_GAP, Type: event.Cluster, Count: 1, Description: description,
	}
}

// formatDuration omits the seconds from ten minutes on.
func formatDuration(d time.Duration) string {
	if d = max(0, d).Round(time.Second); d < 10*time.Minute {
		return d.String()
	}
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}
