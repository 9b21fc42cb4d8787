package claims

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Gate checks the volumes of tasks before they are placed. It is not safe for concurrent use.
type Gate struct{ lookup }

// NewGate returns the gate for one state.
func NewGate(st *state.State) Gate { return Gate{newLookup(st)} }

// Blocked returns the reason why a task must not start, or "". A task is blocked if the labels of a mount put its
// volume into the scope of one of the service's deployers, but the actual volume is outside that scope. A mount
// without such labels is allowed, because it reflects an admin's decision to share the volume. A pod also
// waits for a PersistentVolumeClaim that is unbound, unprovisioned or being deleted.
func (g Gate) Blocked(t *clusterpb.Task) string {
	svc, _ := g.st.Service(t.GetServiceId())
	for _, declared := range Volumes(t.GetServiceName(), t.GetSpec()) {
		if len(declared.GetLabels()) == 0 || len(g.deployers()) == 0 {
			continue
		}
		for _, name := range g.names(t) {
			v := g.volume(name)
			if v == nil || !Overlap(declared.GetName(), name) || isAdopted(svc, v) {
				continue
			}
			claim := access.Object{Kind: event.Volume, Name: name, Labels: declared.GetLabels(), Unclaimed: true}
			if g.deployers().escapes(svc, claim, access.ObjectOf(event.Volume, v.GetSpec())) {
				return fmt.Sprintf("its volume %s is outside the scope of users who deploy this service: "+
					"an admin must give the volume the labels of the mount, or remove those labels from the mount", name)
			}
		}
	}
	return g.awaitedClaim(t)
}

// names returns the names of the volumes that the task would mount on any node.
func (g Gate) names(t *clusterpb.Task) []string {
	if n, global := g.st.Node(t.GetSlotNodeId()); global {
		return spec.VolumesOf(t, n)
	}
	names := spec.VolumesOf(t, nil)
	if slices.ContainsFunc(pod.Mounts(t.GetSpec()), func(m *clusterpb.Mount) bool {
		return strings.Contains(m.GetVolume().GetVolume().GetName(), ".Node.")
	}) {
		for n := range g.st.Nodes() {
			names = append(names, spec.VolumesOf(t, n)...)
		}
	}
	return names
}

// isAdopted reports whether a volume has no labels and is older than the service's last rollout. An
// example is a restored backup that a stack uses unchanged. Only an admin can have started a
// rollout that mounts such a volume.
func isAdopted(svc *clusterpb.Service, v *clusterpb.Volume) bool {
	rolledOut := cmp.Or(svc.GetUpdate().GetStartedAt(), svc.GetCreatedAt())
	return len(v.GetSpec().GetLabels()) == 0 && !v.GetCreatedAt().AsTime().After(rolledOut.AsTime())
}
