package volume

import (
	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// CheckScope rejects a change of an existing volume's scope that the cluster cannot make safely. With several copies, the
// scheduler would gather the tasks on the copy that was mounted last, which may be the empty one.
func CheckScope(st *state.State, v *clusterpb.Volume, scope clusterpb.VolumePolicy_Scope) error {
	const multi = clusterpb.VolumePolicy_SCOPE_MULTI
	switch copies := state.VolumeCopies(st, v.GetId()); {
	case scope == multi || v.GetPolicy().GetScope() == multi:
		return errtext.Preconditionf("the scope of volume %s cannot be changed to or from multi: give it another name, or remove it", v.GetId())
	case scope == clusterpb.VolumePolicy_SCOPE_SINGLE && len(copies) > 1:
		return errtext.Preconditionf(`%d nodes have their own data in volume %s: before you set scope single, select a copy with "muster volume choose --node NODE %[2]s"`,
			len(copies), v.GetId())
	case scope > multi || scope < 0:
		return errdefs.ErrInvalidArgument.WithMessage("unknown scope: use single")
	}
	return feature.DataPlacement.Require(st.Cluster(), "a change of the scope of volume "+v.GetId())
}
