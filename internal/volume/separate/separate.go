// Package separate keeps a list of a volume's nodes from suggesting that its data is replicated.
package separate

import (
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

// HasCopies reports whether several nodes have their own current data.
func HasCopies(v *controlpb.VolumeView) bool {
	copies := 0
	for _, h := range v.GetHolders() {
		if volume.HasData(h.GetVolume()) && !volume.Superseded(v.GetVolume(), h.GetNodeId()) {
			copies++
		}
	}
	return copies > 1
}

// Note returns the text to append to the list, which may be empty.
func Note(v *controlpb.VolumeView) string {
	if !HasCopies(v) {
		return ""
	}
	return " (separate copies)"
}
