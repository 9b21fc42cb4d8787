package scheduler

import (
	"slices"

	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// standbyNodes returns the hostnames or IDs of the nodes for the standbys of a task's volumes. It reads the labels, because
// a volume has no standby order before its first task has created it.
func standbyNodes(s *state.State, t *clusterpb.Task) (nodes []string) {
	add := func(v *clusterpb.VolumeSpec) {
		if node := v.GetLabels()[policy.StandbyLabel]; node != "" {
			nodes = append(nodes, node)
		}
	}
	for _, m := range pod.Mounts(t.GetSpec()) {
		add(m.GetVolume().GetVolume())
	}
	for _, name := range spec.VolumesOf(t, nil) {
		v, _ := s.Volume(name)
		add(v.GetSpec())
	}
	return nodes
}

// standbyPenalty keeps a new volume away from the node of its standby, unless a preferred topology selects that node.
func (g *group) standbyPenalty(h *host) int {
	if len(g.standbys) > 0 && (slices.Contains(g.standbys, hostname(h)) || slices.Contains(g.standbys, h.node.GetId())) {
		return preferenceWeight / 2
	}
	return 0
}
