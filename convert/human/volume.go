package human

import (
	"cmp"
	"fmt"

	"github.com/muster/muster/internal/volume/movekind"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

// VolumeMove describes the progress of a volume's last move. It returns "" if there was none.
func VolumeMove(v *controlpb.VolumeView) string {
	m := v.GetVolume().GetMove()
	if m == nil {
		return ""
	}
	status := fmt.Sprintf("%s to %s: %s", v.GetMoveSource(), v.GetMoveTarget(), volume.Word(m.GetPhase()))
	if movekind.RulesOf(m).Failover {
		status += " (failover)"
	}
	if reason := cmp.Or(m.GetErr(), v.GetTransfer().GetErr()); reason != "" {
		return status + ": " + reason
	}
	if t := v.GetTransfer(); t.GetReceivedBytes() > 0 && t.GetFinished() == 0 {
		return status + ", " + Memory(t.GetReceivedBytes())
	}
	return status
}
