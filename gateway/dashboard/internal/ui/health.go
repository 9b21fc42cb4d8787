package ui

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Health is the part of the cluster's findings that concerns one object. Pages describe the state of an object, and its
// Health alone decides whether that state is a problem. The zero value is unknown.
type Health struct {
	// Findings are ordered by severity, with the silenced ones last. They are shared, and must not be modified.
	Findings []*clusterpb.Finding
	// Known is set if an object without findings is healthy.
	Known bool
}

// ToneOf returns the tone of a finding.
func ToneOf(f *clusterpb.Finding) Tone {
	switch {
	case f.GetSilence() != nil:
		return Muted
	case f.GetSeverity() == finding.SeverityError:
		return Bad
	}
	return Warn
}

func compareFindings(a, b *clusterpb.Finding) int { return cmp.Compare(ToneOf(a), ToneOf(b)) }

// With returns h with the findings of other.
func (h Health) With(other Health) Health {
	h.Findings = slices.Clone(h.Findings)
	for _, f := range other.Findings {
		if !slices.Contains(h.Findings, f) {
			h.Findings = append(h.Findings, f)
		}
	}
	slices.SortStableFunc(h.Findings, compareFindings)
	return h
}

// Where returns h with only the findings that match.
func (h Health) Where(matches func(*clusterpb.Finding) bool) Health {
	h.Findings = slices.DeleteFunc(slices.Clone(h.Findings), func(f *clusterpb.Finding) bool { return !matches(f) })
	return h
}

// Only returns h with only the findings that have one of some causes.
func (h Health) Only(causes ...whypb.Cause) Health {
	return h.Where(func(f *clusterpb.Finding) bool { return slices.Contains(causes, finding.CauseOf(f.GetCode())) })
}

// Tone returns the tone of the most severe finding.
func (h Health) Tone() Tone {
	switch {
	case len(h.Findings) > 0:
		return ToneOf(h.Findings[0])
	case h.Known:
		return Good
	}
	return Muted
}

// Rate replaces a state with the most severe finding, if there is one.
func (h Health) Rate(state Status) Status {
	if len(h.Findings) == 0 {
		return h.Tint(state)
	}
	worst := h.Findings[0]
	status := Status{Text: cmp.Or(finding.KindOf(worst).Title, worst.GetCode()), Tone: ToneOf(worst)}
	if worst.GetSilence() != nil {
		status.Text += " (silenced)"
	}
	return status
}

// Annotate is like [Health.Rate], but keeps the state's text before that of the finding.
func (h Health) Annotate(state Status) Status {
	status := h.Rate(state)
	if status.Text != state.Text {
		status.Text = state.Text + "; " + status.Text
	}
	return status
}

// Tint gives a state the tone of the most severe finding. Without one, it keeps only an unknown health from being Good.
func (h Health) Tint(state Status) Status {
	if len(h.Findings) > 0 || state.Tone == Good {
		state.Tone = h.Tone()
	}
	return state
}

// Texts returns the codes and causes, for a search.
func (h Health) Texts() (texts []string) {
	for _, f := range h.Findings {
		texts = append(texts, f.GetCode(), f.GetCause())
	}
	return texts
}
