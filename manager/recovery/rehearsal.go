package recovery

import (
	"cmp"
	"strings"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/rehearsal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// runsTasks is false for a copy that is only for inspection.
func (p *planner) runsTasks() bool { return !p.Isolated || p.Rehearsal != nil }

// format returns the state format that the recovery needs.
func (p *planner) format() feature.Gate {
	if p.Rehearsal != nil {
		return feature.Rehearsal
	}
	return feature.Recovery
}

// rehearsal returns the record of the recovered cluster, or nil. A rehearsal that recovers its quorum remains one.
func (p *planner) rehearsal() *clusterpb.Rehearsal {
	c := p.state.Cluster()
	switch {
	case p.Own != nil:
		return rehearsal.Of(c)
	case p.Rehearsal == nil:
		return nil
	}
	return &clusterpb.Rehearsal{AllowEgress: p.Rehearsal.GetAllowEgress(), Source: cmp.Or(c.GetBackups().GetSpec(), rehearsal.Of(c).GetSource())}
}

// checkSpareHost rejects a rehearsal on a host that has one of the cluster's volumes. The rehearsal would not test that
// volume's backup, and would change what may be its only copy.
func (p *planner) checkSpareHost() error {
	if p.Rehearsal == nil {
		return nil
	}
	var taken []string
	users := p.state.VolumeUsers()
	for _, v := range p.Volumes {
		if name := v.GetSpec().GetName(); len(users[name]) > 0 || len(state.VolumeCopies(p.state, name)) > 0 {
			taken = append(taken, name)
		}
	}
	if len(taken) == 0 {
		return nil
	}
	return errtext.Preconditionf(`this host has volumes that the rehearsal would change (%s): use another host, or run "muster volume rm" if they are not needed`,
		strings.Join(taken, ", "))
}
