// Package record converts between findings and the events that record their starts and ends.
package record

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// The actions of a finding's events.
const (
	Started = "started"
	// Escalated reports that a warning has become an error.
	Escalated = "escalated"
	// Changed reports that a node has described its fault differently.
	Changed = "changed"
	Ended   = "ended"
)

// Overflow is the code of a finding that stands for those that exceed the limit of the record.
const Overflow = "too-many-findings"

// OverflowOf returns the finding with the code [Overflow]. It is an error, because the others may be.
func OverflowOf(cluster *clusterpb.FindingSubject, limit int) *clusterpb.Finding {
	cause := fmt.Sprintf("more than %d findings are open, so others are not recorded", limit)
	return &clusterpb.Finding{Code: Overflow, Subject: cluster, Severity: finding.SeverityError, Cause: cause}
}

// The attributes of a finding's event.
const (
	attrCode     = "code"
	attrSeverity = "severity"
	attrKind     = "kind"
	attrSubject  = "subject.id"
	attrKey      = "key"
	attrPeer     = "peer.id"
	attrStarted  = "started"
	attrEnded    = "ended"
)

// ID returns the ID of a finding's events. The codes of one [finding.Incident] share it.
func ID(f *clusterpb.Finding) string {
	sum := sha256.Sum256([]byte(finding.Incident(f)))
	return hex.EncodeToString(sum[:8])
}

// Start returns the event for the start of a finding. The caller adds the labels and the IDs of the related objects.
func Start(f *clusterpb.Finding, at time.Time) *eventspb.Event {
	attributes := map[string]string{
		attrCode: f.GetCode(), attrSeverity: finding.SeverityName(f), attrKind: finding.KindName(f), attrSubject: f.GetSubject().GetId(),
		attrKey: f.GetKey(), attrPeer: f.GetPeerId(), attrStarted: format(at),
	}
	maps.DeleteFunc(attributes, func(_, value string) bool { return value == "" })
	return &eventspb.Event{Type: event.Finding, Action: Started, Id: ID(f), Name: f.GetSubject().GetName(), Reason: f.GetCause(), Attributes: attributes}
}

// Update returns the event that gives an open finding the severity and the cause of current, which is a result of [Start].
// It never lowers the severity.
func Update(open, current *eventspb.Event) *eventspb.Event {
	e := proto.CloneOf(open)
	e.Action, e.Reason = Changed, current.GetReason()
	if Finding(current).GetSeverity() > Finding(open).GetSeverity() {
		e.Action, e.Attributes[attrSeverity] = Escalated, current.GetAttributes()[attrSeverity]
	}
	return e
}

// End returns the event for the end of an open finding.
func End(open *eventspb.Event, at time.Time) *eventspb.Event {
	e := proto.CloneOf(open)
	e.Action, e.Attributes[attrEnded] = Ended, format(at)
	return e
}

// Finding returns the finding of an event, without its remedy and its parts.
func Finding(e *eventspb.Event) *clusterpb.Finding {
	a := e.GetAttributes()
	kind := clusterpb.FindingSubject_Kind_value["KIND_"+strings.ToUpper(a[attrKind])]
	severity := clusterpb.Finding_Severity_value["SEVERITY_"+strings.ToUpper(a[attrSeverity])]
	return &clusterpb.Finding{
		Code: a[attrCode], Key: a[attrKey], PeerId: a[attrPeer], Cause: e.GetReason(), Severity: clusterpb.Finding_Severity(severity),
		Subject:   &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_Kind(kind), Id: a[attrSubject], Name: e.GetName()},
		StartedAt: timestamppb.New(parse(e, attrStarted)),
	}
}

// Type returns the type of the object that an event is about. For a finding, that is the kind of its subject.
func Type(e *eventspb.Event) string {
	if e.GetType() == event.Finding {
		return e.GetAttributes()[attrKind]
	}
	return e.GetType()
}

// Time returns when an event has occurred. A finding starts and ends some time before that is recorded.
func Time(e *eventspb.Event) time.Time {
	switch {
	case e.GetType() == event.Finding && e.GetAction() == Started:
		return parse(e, attrStarted)
	case e.GetType() == event.Finding && e.GetAction() == Ended:
		return parse(e, attrEnded)
	}
	return e.GetTime().AsTime()
}

// RemoveKey removes the key from a finding's event, because the key of a node's finding can name any workload.
func RemoveKey(e *eventspb.Event) { delete(e.GetAttributes(), attrKey) }

func format(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func parse(e *eventspb.Event, attribute string) time.Time {
	if t, err := time.Parse(time.RFC3339Nano, e.GetAttributes()[attribute]); err == nil {
		return t
	}
	return e.GetTime().AsTime()
}
