package recovery

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/choice"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// planChoices brings the choices of copies that the state lacks into the recovered state, as early reports of their
// nodes. It must follow the record of the recovery.
func (p *planner) planChoices() {
	if p.Isolated {
		return
	}
	p.choices = make(map[string]*clusterpb.CopyChoice)
	reports := p.reportChoices(p.Self, p.Volumes)
	for _, f := range p.Found {
		reports = append(reports, p.reportChoices(f.Node.GetId(), f.Answer.GetVolumes())...)
	}
	if !feature.CopyChoices.In(p.state.Cluster()) {
		if len(reports) == 0 {
			return
		}
		p.Preview.RaisesFormat = true // as the cluster did after this state
		p.add(state.RaiseFormat(uint32(feature.CopyChoices), []string{p.Self}))
	}
	p.add(reports...)
	absent := p.absentNodes()
	for _, name := range slices.Sorted(maps.Keys(p.choices)) {
		addLine(&p.Preview.LaterChoices, describeChoice(name, p.choices[name]))
		kept := p.choices[name].GetKept()
		isAbsent, isKnown := absent[kept.GetNodeId()]
		isOwn := kept.GetNodeId() == p.Self || volume.IsCopy(volume.On(&clusterpb.Node{Volumes: p.Volumes}, name), kept)
		if kept != nil && !isOwn && (isAbsent || !isKnown) {
			addLine(&p.Preview.Unprotected, fmt.Sprintf(`volume %s: its tasks wait for node %s, `+
				`for "muster backup restore %[1]s", or for "muster volume choose --node NODE %[1]s"`, name, kept.GetHostname()))
		}
	}
	late := p.nodesWhere(func(nodeID string) bool { return absent[nodeID] && p.removals[nodeID] == "" })
	for v := range p.state.Volumes() {
		for _, n := range late {
			if v.GetStandby().GetTarget() == n.GetId() || volume.Superseded(v, n.GetId()) {
				status := &raftpb.SetVolumeStatus_AwaitedNode{AwaitedNode: n.GetId()}
				p.add(state.SetVolumeStatus(&raftpb.SetVolumeStatus{Name: v.GetId(), Status: status}))
			}
		}
	}
}

// reportChoices returns the report of those volumes of a node whose choices are later than the state's, if any.
func (p *planner) reportChoices(nodeID string, stored []*clusterpb.NodeVolume) []*raftpb.Change {
	n, _ := p.state.Node(nodeID)
	rest := slices.Clone(n.GetVolumes())
	var later []*clusterpb.NodeVolume
	for _, on := range stored {
		name, made := on.GetSpec().GetName(), on.GetChoice()
		v, _ := p.state.Volume(name)
		isLost := choice.IsLater(made, v.GetChoice()) && choice.IsLater(made, volume.On(n, name).GetChoice())
		if !isLost || made.GetClusterId() != p.state.Cluster().GetId() || p.removals[nodeID] != "" {
			continue
		}
		rest = slices.DeleteFunc(rest, func(old *clusterpb.NodeVolume) bool { return old.GetSpec().GetName() == name })
		later = append(later, on)
		if choice.IsLater(made, p.choices[name]) {
			p.choices[name] = made
		}
	}
	if len(later) == 0 {
		return nil
	}
	report := &raftpb.NodeVolumes{Volumes: append(rest, later...)}
	return []*raftpb.Change{state.ObserveNode(&raftpb.ObserveNode{Id: nodeID, Volumes: report})}
}

func describeChoice(name string, made *clusterpb.CopyChoice) string {
	change := "switched to a copy on node " + made.GetKept().GetHostname()
	if made.GetKept() == nil {
		change = "started empty"
	} else if made.GetFailover() {
		change = "failed over to node " + made.GetKept().GetHostname()
	}
	return fmt.Sprintf("volume %s %s at %s", name, change, made.GetAt().AsTime().Format(time.RFC3339))
}
