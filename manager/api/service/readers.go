package service

import (
	"fmt"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// emptyCopyWarnings warns about read-only replicas that get an empty copy of a volume written on a
// single node, unless this was already the case. svc may be the reader or the writer.
func emptyCopyWarnings(st *state.State, before, svc *clusterpb.Service) (warnings []string) {
	const remedy = "constrain them to that node, or use a file server or a volume with scope single"
	for _, name := range spreadReads(st, svc) {
		if !slices.Contains(spreadReads(st, before), name) && (len(state.VolumeCopies(st, name)) == 1 || hasSingleWriter(st, name)) {
			warnings = append(warnings, fmt.Sprintf("read-only replicas see an empty volume %s unless they run on the node where it is written: %s", name, remedy))
		}
	}
	for _, name := range singleWrites(st, svc) {
		if slices.Contains(singleWrites(st, before), name) {
			continue
		}
		for other := range st.Services() {
			// A reader in the same stack has its own warning.
			if owner := stack.Of(svc.GetSpec()); (owner == "" || owner != stack.Of(other.GetSpec())) && slices.Contains(spreadReads(st, other), name) {
				warnings = append(warnings, fmt.Sprintf("read-only replicas of another service see an empty volume %s unless they run on this service's node: %s", name, remedy))
				break
			}
		}
	}
	return warnings
}

func hasSingleWriter(st *state.State, name string) bool {
	for svc := range st.Services() {
		if slices.Contains(singleWrites(st, svc), name) {
			return true
		}
	}
	return false
}

// spreadReads returns the local volumes that a service only reads, on whichever nodes it runs.
func spreadReads(st *state.State, svc *clusterpb.Service) []string {
	if slices.ContainsFunc(svc.GetSpec().GetTask().GetPlacement().GetConstraints(), pinsToNode) {
		return nil
	}
	return localVolumes(st, svc, func(writes, follows bool) bool { return !writes && !follows })
}

// singleWrites returns the local volumes that a service writes on a single node.
func singleWrites(st *state.State, svc *clusterpb.Service) []string {
	return localVolumes(st, svc, func(writes, follows bool) bool { return writes && follows })
}

func pinsToNode(constraint string) bool {
	key, _, equal := strings.Cut(constraint, "==")
	return equal && slices.Contains([]string{"node.hostname", "node.id"}, strings.TrimSpace(key))
}

// localVolumes returns the node-local volumes of a service's first task for which matches returns
// true.
func localVolumes(st *state.State, svc *clusterpb.Service, matches func(writes, follows bool) bool) []string {
	t := &clusterpb.Task{ServiceId: svc.GetId(), ServiceName: svc.GetSpec().GetName(), ServiceLabels: svc.GetSpec().GetLabels(), Spec: svc.GetSpec().GetTask(), Slot: 1}
	return slices.DeleteFunc(spec.VolumesOf(t, nil), func(name string) bool {
		v, _ := st.Volume(name)
		external := volume.IsExternal(v.GetSpec()) || slices.ContainsFunc(pod.Mounts(t.GetSpec()), func(m *clusterpb.Mount) bool {
			return m.GetVolume().GetVolume().GetName() == name && volume.IsExternal(m.GetVolume().GetVolume())
		})
		return external || !matches(slices.Contains(spec.WritableVolumes(t, nil), name), spec.FollowsVolume(svc, t, name, v))
	})
}
