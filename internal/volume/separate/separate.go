// Package separate keeps a list of a volume's nodes from suggesting that its data is replicated.
package separate

import (
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

// Note returns the text to append to the list, or "" unless several nodes have their own current data.
func Note(v *controlpb.VolumeView) string {
	copies := 0
	for _, h := range v.GetHolders() {
		if volume.HasData(h.GetVolume()) && !volume.Superseded(v.GetVolume(), h.GetNodeId()) {
			copies++
		}
	}
	if copies < 2 {
		return ""
	}
	return " (separate copies)"
}
