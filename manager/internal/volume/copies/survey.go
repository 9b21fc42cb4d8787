package copies

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/internal/volume/failover"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// maxSurveyed limits the volumes and the commands in a survey, so that it fits into a notification.
const maxSurveyed = 10

// Survey describes the remaining copies of the volumes that are [Lost], and the commands that continue with the newest
// ones. Each result is one line. The advice is empty if no such copy exists. node names the node of the volumes if they
// are all of its volumes, and is otherwise empty.
func Survey(check failover.Checker, names []string, node string) (summary, advice string) {
	st := check.State
	var described, bare []string
	best := make(map[string]*controlpb.ListedCopy)
	for _, name := range names {
		if v, _ := st.Volume(name); !Lost(st, name) || volume.Restoring(v) || volume.Moving(v.GetMove()) {
			continue
		}
		var parts []string
		l := newLister(check, name, nil, nil)
		for _, c := range l.list {
			if c.GetKind() != kindVolume {
				parts = append(parts, brief(c, slices.Contains(l.doubtful, c), check.Now))
			}
			if c.GetNewest() {
				best[name] = c
			}
		}
		if len(parts) == 0 {
			bare = append(bare, name+" (none)")
		} else {
			described = append(described, fmt.Sprintf("%s (%s)", name, strings.Join(parts, "; ")))
		}
	}
	summary = "other copies of the unreachable volumes: " + text.List(append(described, bare...), maxSurveyed)
	if len(best) == 0 {
		return summary, ""
	}
	return summary, "If the data does not return, continue with the newest copy, without the later writes: " + text.List(commands(st, best, node), maxSurveyed)
}

func brief(c *controlpb.ListedCopy, isDoubtful bool, now time.Time) string {
	s := strings.TrimSuffix(strings.ToLower(strings.TrimPrefix(c.GetKind().String(), "KIND_"))+" on "+c.GetHostname(), " on ")
	s += fmt.Sprintf(", %s old", age(c.GetAt(), now))
	switch {
	case isDoubtful:
		s += ", doubtful"
	case c.GetNewest():
		s += ", newest"
	case c.GetUnreachable():
		s += ", down"
	}
	return s
}

// commands returns one command for each group of volumes. It combines the failovers of a node, unless that would also
// fail over a volume whose newest copy is not its standby.
func commands(st *state.State, best map[string]*controlpb.ListedCopy, node string) []string {
	names := slices.Sorted(maps.Keys(best))
	groups, seen := backupGroups(st, names), make(map[string]bool)
	var failovers, others []string
	for _, name := range names {
		v, _ := st.Volume(name)
		c, key := best[name], name
		if c.GetKind() == kindStandby {
			key = v.GetStandby().GetGroup()
		} else if c.GetKind() == kindBackup {
			key = cmp.Or(groups[name]...)
		}
		if _, round := state.Standby(st, name); round != nil && c.GetKind() != kindStandby {
			node = ""
		}
		switch key = c.GetKind().String() + " " + cmp.Or(key, name); {
		case seen[key]:
		case c.GetObstacle() != "":
			others = append(others, fmt.Sprintf("%s (blocked: %s)", c.GetCommand(), c.GetObstacle()))
		case c.GetKind() == kindStandby:
			failovers = append(failovers, c.GetCommand())
		case strings.Contains(c.GetCommand(), " --node "): // a snapshot, or one of several separate copies
			others = append(others, c.GetCommand())
		default: // the data may have returned when the advice is read
			others = append(others, strings.Replace(c.GetCommand(), "backup restore", "backup restore --lost", 1))
		}
		seen[key] = true
	}
	if node != "" && len(failovers) > 1 {
		failovers = []string{"muster volume failover --node " + node}
	}
	return append(failovers, others...)
}

// backupGroups returns the volumes that are restored together. Their node may have been removed.
func backupGroups(st *state.State, names []string) map[string][]string {
	c := state.VolumeCopies(st, names[0])[0]
	n, ok := st.Node(c.GetNodeId())
	if !ok {
		n = &clusterpb.Node{Id: c.GetNodeId(), Description: &clusterpb.NodeDescription{Hostname: c.GetHostname()}}
		for _, name := range names {
			n.Volumes = append(n.Volumes, &clusterpb.NodeVolume{Spec: &clusterpb.VolumeSpec{Name: name}})
		}
	}
	return state.VolumeGroups(st, n)
}
