package notify

import (
	"slices"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// withAnnouncedCodes returns the findings, each with the code under which the receivers know its incident.
func withAnnouncedCodes(current []*clusterpb.Finding, receivers []*clusterpb.Receiver) []*clusterpb.Finding {
	codes := make(map[string]string)
	for _, r := range receivers {
		for _, f := range r.GetOpen() {
			id := incident(f)
			codes[id] = max(codes[id], f.GetCode()) // independent of the map's order
		}
	}
	current = slices.Clone(current)
	for i, f := range current {
		if code, ok := codes[incident(f)]; ok && code != f.GetCode() {
			current[i] = protocopy.Shallow(f)
			current[i].Code = code
		}
	}
	return current
}

// incident is like [finding.ID], but equates the codes between which one problem alternates. A down host refuses
// connections while it boots, and the lifetime of a crashing process varies.
func incident(f *clusterpb.Finding) string {
	switch cause := finding.CauseOf(f.GetCode()); {
	case f.GetKey() == finding.KeyDown, cause == whypb.Cause_CAUSE_CRASH_LOOP, cause == whypb.Cause_CAUSE_EXITS_AT_ONCE, cause == whypb.Cause_CAUSE_EXITED:
		return f.GetSubject().GetId() + "/" + f.GetKey()
	default:
		return finding.ID(f)
	}
}

// withoutParts returns copies of the findings for a state format that cannot store their parts.
func withoutParts(current []*clusterpb.Finding) (found []*clusterpb.Finding) {
	for _, f := range current {
		f = protocopy.Shallow(f)
		f.Affected = nil
		found = append(found, f)
	}
	return found
}
