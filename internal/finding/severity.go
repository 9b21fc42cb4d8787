package finding

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Evidence is a set of facts that the source of a finding has observed. A source does not choose a severity: each
// [Kind] declares which of these facts change it.
type Evidence uint8

// The facts.
const (
	// Expected means that a user has requested the state, or that it should pass without help, as in a reboot. It makes
	// any kind a warning.
	Expected Evidence = 1 << iota
	// StillWorks means that the subject does its job for now, at least in part.
	StillWorks
	// Unproven means that a healthy subject can show the same symptom.
	Unproven
	// Harm means that clients or workloads are affected. It overrides every reason to make an error a warning.
	Harm
	// Imminent means that the time of the harm is known, and is near.
	Imminent
)

// If returns e if the condition is true, and otherwise no evidence.
func (e Evidence) If(condition bool) Evidence {
	if condition {
		return e
	}
	return 0
}

// SeverityOf returns the severity of a finding with the given cause and evidence.
func SeverityOf(c whypb.Cause, e Evidence) clusterpb.Finding_Severity {
	kind := Explain(c)
	return kind.rate(cmp.Or(kind.Severity, SeverityWarning), e)
}

// Rate applies additional evidence to the severity of f. It returns f.
func Rate(f *clusterpb.Finding, e Evidence) *clusterpb.Finding {
	kind := KindOf(f)
	if f.GetKey() == KeyDown { // its code is only the reason
		kind = Explain(whypb.Cause_CAUSE_NODE_UNREACHABLE)
	}
	f.Severity = kind.rate(f.GetSeverity(), e)
	return f
}

func (k Kind) rate(current clusterpb.Finding_Severity, e Evidence) clusterpb.Finding_Severity {
	switch {
	case e&k.ErrorIf != 0, e&Harm != 0 && k.Severity == SeverityError:
		return SeverityError
	case e&(k.WarningIf|Expected) != 0:
		return SeverityWarning
	}
	return current
}
