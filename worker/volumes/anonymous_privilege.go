package volumes

import (
	"slices"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// SetNetworks sets the cluster's networks, which can make a task admin-only.
func (a *Agent) SetNetworks(networks []*dispatchpb.Network) {
	ordinary := map[string]bool{network.None: true}
	for _, n := range networks {
		ordinary[n.GetName()] = !network.HasHostAccess(n.GetOptions())
	}
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	a.store.anonymous.ordinaryNetworks = ordinary
}

// markUnprivileged records in the origins of a prepared task's volumes that the task is not restricted, if that is certain.
// named has the names of the task's other volumes.
func (a *anonymousVolumes) markUnprivileged(t *clusterpb.Task, named []string) {
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	for v, o := range a.unwritten {
		isUnmarked := pod.TaskID(o.ContainerID) == t.GetId() && !o.Unprivileged
		if isUnmarked && a.isUnprivileged(t.GetSpec(), named) {
			o.Unprivileged = true
			_ = v.setOrigin(o) // on failure, the volume counts as restricted
		}
	}
}

// isUnprivileged reports whether the node can rule out every admin-only setting of a task. Only the managers can do so for
// an account or a secret. The store must be locked.
func (a *anonymousVolumes) isUnprivileged(t *clusterpb.TaskSpec, named []string) bool {
	isPrivilegedNetwork := func(n *clusterpb.AttachmentSpec) bool { return !a.ordinaryNetworks[n.GetNetwork()] }
	isPrivilegedMount := func(m *clusterpb.Mount) bool { return access.VolumePrivilege(m.GetVolume().GetVolume()) != "" }
	return access.TaskPrivilege(t) == "" && t.GetServiceAccount() == nil &&
		!slices.ContainsFunc(t.GetContainers(), hasSecret) &&
		!slices.ContainsFunc(t.GetNetworks(), isPrivilegedNetwork) &&
		!slices.ContainsFunc(pod.Mounts(t), isPrivilegedMount) &&
		!slices.ContainsFunc(named, a.store.isPrivilegedVolume)
}

func hasSecret(c *clusterpb.ContainerSpec) bool {
	return slices.ContainsFunc(c.GetFiles(), func(f *clusterpb.FileReference) bool { return f.GetKind() == file.Secret })
}

// isPrivilegedVolume checks both the definition and the node's copy of a volume. The store must be locked.
func (s *Store) isPrivilegedVolume(name string) bool {
	stored, err := s.named(name).spec()
	return err != nil || access.VolumePrivilege(stored) != "" || access.VolumePrivilege(s.orders[name].GetSpec()) != ""
}
