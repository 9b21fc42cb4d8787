package backupcmd

import (
	"fmt"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/rank"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// isLostCache reports whether a volume is lost, and the user has turned its backups off.
func isLostCache(v *controlpb.VolumeView) bool {
	return rank.IsLost(v) && policy.MayStartEmpty(v.GetProtection())
}

func (r *restorer) planEmpty(name string) step {
	fmt.Fprintf(r.env.Out, "\nStart %s empty: its backups are off. If its node returns, the old copy is kept.\n"+
		"If another tool has its data, first run \"muster volume update --backup external %[1]s\".\n\n", command.Printable(name))
	return step{name: name, empty: true, lost: true}
}
