package recovery

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// ownStandby returns the last round of a volume's ordered standby if the restoring host has that standby, or else nil.
func (p *planner) ownStandby(name string) *clusterpb.StandbyRound {
	v, _ := p.state.Volume(name)
	if round := p.Standbys[name]; round.GetCaptureId() != "" && v.GetStandby() != nil && proto.Equal(round.GetOrderedAt(), v.GetStandby().GetCreatedAt()) {
		return round
	}
	return nil
}

// withoutOwnStandbys returns the state without the reports of the standbys that the restoring host has, because these
// outlive the host's previous node. The lines describe the ones whose volume is on an absent node.
func (p *planner) withoutOwnStandbys(absent map[string]bool) (st *state.State, lines []string) {
	st = p.state
	for v := range p.state.Volumes() {
		name := v.GetId()
		round := p.ownStandby(name)
		if round == nil {
			continue
		}
		if n, reported := state.Standby(st, name); reported != nil {
			rest := slices.DeleteFunc(slices.Clone(n.GetVolumes()), func(on *clusterpb.NodeVolume) bool {
				return on.GetSpec().GetName() == name && on.GetTransfer().GetStandby() != nil
			})
			change := state.ObserveNode(&raftpb.ObserveNode{Id: n.GetId(), Volumes: &raftpb.NodeVolumes{Volumes: rest}})
			st, _ = st.Apply(st.Index+1, &raftpb.Command{ProposedAt: timestamppb.New(p.Now), Changes: []*raftpb.Change{change}})
		}
		commands := fmt.Sprintf(`"muster volume failover %s"`, name)
		if slices.Contains(p.restored, name) {
			commands = fmt.Sprintf(`"muster backup restore --cancel %s" and %s`, name, commands)
		}
		if absent[v.GetStandby().GetSource()] {
			lines = append(lines, fmt.Sprintf("volume %s has a standby from %s on this host: to use it, run %s",
				name, round.GetCapturedAt().AsTime().Format(time.RFC3339), commands))
		}
	}
	slices.Sort(lines)
	return st, lines
}
