package notify

import (
	"slices"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// withAnnouncedCodes returns the findings, each with the code under which the receivers know its incident.
func withAnnouncedCodes(current []*clusterpb.Finding, receivers []*clusterpb.Receiver) []*clusterpb.Finding {
	codes := make(map[string]string)
	for _, r := range receivers {
		for _, f := range r.GetOpen() {
			id := finding.Incident(f)
			codes[id] = max(codes[id], f.GetCode()) // independent of the map's order
		}
	}
	current = slices.Clone(current)
	for i, f := range current {
		if code, ok := codes[finding.Incident(f)]; ok && code != f.GetCode() {
			current[i] = protocopy.Shallow(f)
			current[i].Code = code
		}
	}
	return current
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
