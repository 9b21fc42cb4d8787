package ui

import (
	"net/url"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/silence"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// findingsPerSummary is the number of findings that a page other than the health page lists.
const findingsPerSummary = 6

// FindingRow is a finding in the template "finding-table".
type FindingRow struct {
	Severity Status
	Code     string
	// Kind precedes the subject, as in "node" or "container db on node".
	Kind    string
	Subject Link
	Started *timestamppb.Timestamp

	Cause, Remedy string
	Commands      []string
	// Silence describes the finding's silence. SilenceSubject is set if the session may create one.
	Silence, SilenceSubject string
}

// Texts returns the texts that a search matches.
func (f FindingRow) Texts() []string {
	return []string{f.Severity.Text, f.Code, f.Kind, f.Subject.Text, f.Cause}
}

// FindingRowOf returns the row of a finding.
func (r *Request) FindingRowOf(f *clusterpb.Finding) FindingRow {
	row := FindingRow{
		Severity: Status{Text: finding.SeverityName(f), Tone: ToneOf(f)}, Code: f.GetCode(), Kind: finding.KindName(f), Subject: subjectLink(f),
		Started: f.GetStartedAt(), Cause: human.Printable(f.GetCause()), Remedy: human.Printable(f.GetRemedy()), Commands: f.GetCommands(),
		Silence: silence.Describe(f.GetSilence()),
	}
	if victim := finding.VictimOf(f.GetKey()); victim.Name != "" {
		row.Kind = victim.Kind + " " + victim.Name + " on " + row.Kind
	} else if f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_CLUSTER {
		row.Kind = "" // its name is "cluster"
	}
	if row.Silence != "" {
		row.Severity.Text = "silenced " + row.Severity.Text
	} else if r.maySilence(f) {
		row.SilenceSubject = silence.SubjectFor(f)
	}
	return row
}

// maySilence is false for a user with a scope, unless the subject can be within that scope.
func (r *Request) maySilence(f *clusterpb.Finding) bool {
	kind := f.GetSubject().GetKind()
	isShared := kind == clusterpb.FindingSubject_KIND_NODE || kind == clusterpb.FindingSubject_KIND_CLUSTER
	return r.Allows("POST", "/silences") && (!isShared || access.AllowsAll(r.User, access.UpdateService))
}

func subjectLink(f *clusterpb.Finding) Link {
	subject := f.GetSubject()
	link := Link{Text: human.Printable(subject.GetName())}
	switch subject.GetKind() {
	case clusterpb.FindingSubject_KIND_NODE:
		link.Path = LinkTo("nodes", subject.GetId()).Path
	case clusterpb.FindingSubject_KIND_SERVICE:
		link.Path = ServiceLink(subject.GetName()).Path
	case clusterpb.FindingSubject_KIND_VOLUME:
		link.Path = LinkTo("volumes", subject.GetId()).Path
	case clusterpb.FindingSubject_KIND_ROUTE:
		if link.Path = LinkTo("routes", f.GetKey()).Path; f.GetKey() == "" {
			link.Path = "/routes?q=" + url.QueryEscape(subject.GetId())
		}
	default:
	}
	return link
}

// FindingSummary is the data of the template "findings": the first Rows of Total findings.
type FindingSummary struct {
	Rows  []FindingRow
	Total int
}

// Summarize returns the most severe findings of an object.
func (r *Request) Summarize(h Health) FindingSummary {
	summary := FindingSummary{Total: len(h.Findings)}
	for _, f := range First(findingsPerSummary, h.Findings) {
		summary.Rows = append(summary.Rows, r.FindingRowOf(f))
	}
	return summary
}
