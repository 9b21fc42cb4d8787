// Package milestone keeps the events that a timeline shows. They have their own limits, and repetitions are counted
// instead of stored, so that a crash loop does not evict the deploy that caused it. See ../DESIGN.md.
//
// The event of a milestone is a finding's event, or else a summary of other events. A summary's action is the name of
// its kind, optionally followed by a colon and a variant. Its reason is the description.
package milestone

import (
	"cmp"
	"strings"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/record"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// The actions of summaries.
const (
	actionDeploy    = "deploy"
	actionRollback  = "rollback"
	actionRollout   = "rollout"
	actionScale     = "scale"
	actionAutoscale = "scale: automatic"
	actionRemove    = "remove"
	actionCrash     = "crash"
	actionOOM       = "crash: oom"
	actionRestart   = "restart"
	actionExit      = "restart: exit"
	actionDaemon    = "restart: daemon"
	actionReboot    = "reboot"
	actionNode      = "node"
	actionDown      = "node: down"
	actionUp        = "node: up"
	actionLeader    = "leader"
	actionFailover  = "failover"
	actionStored    = "backup: stored"
	actionNotStored = "backup: failed"
	actionRestore   = "restore"
	actionChange    = "change"
)

// The attributes of summaries.
const (
	// Revision is the number of the stack's revision that has made a change.
	Revision = "revision"
	// attrFailed is set if the summary describes a failure.
	attrFailed = "failed"
)

// KindOf returns the kind of a milestone's event.
func KindOf(e *eventspb.Event) eventspb.TimelineEntry_Kind {
	if e.GetType() == event.Finding {
		return eventspb.TimelineEntry_KIND_FINDING
	}
	name, _, _ := strings.Cut(e.GetAction(), ":")
	return eventspb.TimelineEntry_Kind(eventspb.TimelineEntry_Kind_value["KIND_"+strings.ToUpper(name)])
}

// SeverityOf returns the severity of a summary, which is unset unless it describes a failure.
func SeverityOf(e *eventspb.Event) clusterpb.Finding_Severity {
	if e.GetAttributes()[attrFailed] == "" {
		return 0
	}
	return finding.SeverityError
}

// Latest returns the newest event of a milestone.
func Latest(m *eventspb.Milestone) *eventspb.Event { return cmp.Or(m.GetLast(), m.GetFirst()) }

// IsOpenFinding reports whether a milestone is a finding that has neither ended nor become an error. An error continues
// in a milestone of its own.
func IsOpenFinding(m *eventspb.Milestone) bool {
	last := m.GetLast().GetAction()
	return m.GetFirst().GetType() == event.Finding && last != record.Ended && last != record.Escalated
}

// Continues reports whether an event repeats a milestone soon enough to be counted with it. It ignores the nodes.
func Continues(m *eventspb.Milestone, e *eventspb.Event) bool {
	first := m.GetFirst()
	return first.GetId() == e.GetId() && first.GetAction() == e.GetAction() && first.GetType() == e.GetType() && !hasExpired(m, e.GetTime().AsTime())
}

// Interrupts reports whether an event ends the repetitions of the other events of its object. The crashes after a
// deploy need a line of their own, and so do the backups after a failure.
func Interrupts(e *eventspb.Event) bool {
	kind := KindOf(e)
	isObservation := kind == eventspb.TimelineEntry_KIND_FINDING || kind == eventspb.TimelineEntry_KIND_ROLLOUT || kind == eventspb.TimelineEntry_KIND_LEADER
	return kind == eventspb.TimelineEntry_KIND_BACKUP || repeatWindow(e) == 0 && !isObservation
}

func hasExpired(m *eventspb.Milestone, now time.Time) bool {
	window := repeatWindow(m.GetFirst())
	return window == 0 || now.Sub(Latest(m).GetTime().AsTime()).Abs() > window
}

// repeatWindow returns the longest time between two repetitions of an event, or 0 if each one is stored.
func repeatWindow(e *eventspb.Event) time.Duration {
	switch e.GetAction() {
	case actionCrash, actionAutoscale, actionDaemon, actionDown, actionUp:
		return 15 * time.Minute // exceeds the longest backoff of restarts
	case actionOOM, actionExit, actionStored, actionNotStored:
		return 70 * time.Minute // covers a slow leak and an hourly schedule
	}
	return 0
}
