package view

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/internal/kube/kubeclaim"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
)

// volumePhase derives the phase of a PersistentVolume from the claim that it refers to.
func (s *State) volumePhase(v *corev1.PersistentVolume) corev1.PersistentVolumePhase {
	ref := v.Spec.ClaimRef
	if ref == nil || ref.UID == "" {
		return corev1.VolumeAvailable
	}
	if claim := s.stored(Key{kinds.PersistentVolumeClaims, ref.Namespace, ref.Name}); claim != nil && claim.GetUID() == ref.UID {
		return corev1.VolumeBound
	}
	return corev1.VolumeReleased
}

// NodeWith returns the hostname, in lower case, of the node that last used a host directory as the named volume, or "".
// A copy that only standalone containers have used does not count, because they can mount the volume on any node.
func (s *State) NodeWith(name, directory string) (hostname string) {
	var latest time.Time
	for _, n := range s.nodes.oldestFirst() {
		v := volume.On(n, name)
		if volume.HasData(v) && !v.GetStandalone() && kubename.HostDirectory(v.GetSpec()) == directory && v.GetUsedAt().AsTime().After(latest) {
			hostname, latest = strings.ToLower(n.GetDescription().GetHostname()), v.GetUsedAt().AsTime()
		}
	}
	return hostname
}

// User names an object that keeps obj from being deleted: a pod that uses a claim, or the claim of a PersistentVolume.
// It returns "" if there is none.
func (s *State) User(obj kinds.Object) string {
	switch obj := obj.(type) {
	case *corev1.PersistentVolume:
		for _, stored := range s.List(kinds.PersistentVolumeClaims) {
			if c, _ := stored.(*corev1.PersistentVolumeClaim); binding.IsReserved(obj, c) || binding.IsBound(c) && c.Spec.VolumeName == obj.Name {
				return "claim " + c.Namespace + "/" + c.Name
			}
		}
	case *corev1.PersistentVolumeClaim:
		if obj.Status.Phase == corev1.ClaimPending {
			return ""
		}
		for _, w := range s.workloads.in(obj.Namespace) {
			for _, t := range w.placedPods() {
				if w.mountsClaim(t, obj.Name) {
					return "pod " + names.Pod(w.key.Resource, w.key.Name, t)
				}
			}
		}
	}
	return ""
}

// IsUsed reports whether the own volume of a claim may have data, or a placed pod mounts it. Data can also come from a
// restore, a container or a retained volume.
func (s *State) IsUsed(c *corev1.PersistentVolumeClaim) bool {
	name := names.Volume(c.Namespace, c.Name)
	switch v := s.volumes[name]; {
	case v.GetRemoved(), v.GetSuccessor() != nil: // the data and the pods belong to a deleted claim
		return false
	case v != nil && !kubeclaim.IsBlank(v):
		return true
	}
	for _, n := range s.nodes.byID {
		if volume.On(n, name) != nil {
			return true
		}
	}
	return s.User(c) != ""
}

// NeededClaims returns the unprovisioned claims that are used, or that a pod waits for.
func (s *State) NeededClaims() (claims []*corev1.PersistentVolumeClaim) {
	for _, obj := range s.List(kinds.PersistentVolumeClaims) {
		c, _ := obj.(*corev1.PersistentVolumeClaim)
		needs := func(w *workload) bool { return w.needsClaim(c.Name) }
		if binding.LateOf(c) != binding.Never && (slices.ContainsFunc(s.workloads.in(c.Namespace), needs) || s.IsUsed(c)) {
			claims = append(claims, c)
		}
	}
	return claims
}

// needsClaim reports whether a workload has a pod that mounts a claim. The first pod of a StatefulSet needs the claims of
// all ordinals, so that later pods and an autoscaler do not wait.
func (w *workload) needsClaim(claim string) bool {
	if w.deleted || w.owner == nil {
		return false
	}
	set, isSet := w.owner.(*appsv1.StatefulSet)
	isOwn := isSet && slices.ContainsFunc(set.Spec.VolumeClaimTemplates, func(template corev1.PersistentVolumeClaim) bool {
		ordinal, ok := strings.CutPrefix(claim, names.Claim(template.Name, set.Name, ""))
		return ok && strings.Trim(ordinal, "0123456789") == ""
	})
	for p := range w.pods() {
		isHeld := strings.Contains(p.Task.GetStatus().GetErr(), kubeclaim.WaitReason(claim)) // the pod's template may be gone
		if isOwn || isHeld || w.mountsClaim(p.Task, claim) {
			return w.service.GetSpec().GetBlocked() == ""
		}
	}
	return false
}

// placedPods returns the tasks of the pods that Kubernetes would keep on their nodes. That includes a pod between two
// of its tasks. The pods of a deleted workload are omitted: they cannot restart, and their volumes outlast them anyway.
func (w *workload) placedPods() (tasks []*clusterpb.Task) {
	if w.deleted || w.owner == nil {
		return nil
	}
	isJob := w.key.Resource == kinds.Jobs || w.key.Resource == kinds.CronJobs
	for _, s := range w.slots {
		for _, p := range s.pods {
			if !w.isDeleted(p) && s.wasPlaced(p.Task) {
				tasks = append(tasks, p.Task)
			}
		}
		newest := slices.IndexFunc(s.tasks, func(t *clusterpb.Task) bool { return t.GetDesired() < lifecycle.Remove })
		if !isJob && newest >= 0 && !kubepod.Deleted(s.tasks[newest]) && s.wasPlaced(s.tasks[newest]) {
			tasks = append(tasks, s.tasks[newest])
		}
	}
	return tasks
}

// wasPlaced reports whether a task of the slot has a node or continues an earlier task's pod.
func (s slot) wasPlaced(t *clusterpb.Task) bool {
	var predecessor *clusterpb.Task
	if i := slices.IndexFunc(s.tasks, func(other *clusterpb.Task) bool { return other.GetId() == t.GetPredecessor() }); i >= 0 {
		predecessor = s.tasks[i]
	}
	return t.GetNodeId() != "" || kubepod.Continues(t, predecessor)
}

func (w *workload) mountsClaim(t *clusterpb.Task, claim string) bool {
	spec := &w.revisionOf(t).template.Spec
	volumes := spec.Volumes
	if set, ok := w.owner.(*appsv1.StatefulSet); ok {
		volumes = withClaimVolumes(volumes, set, t)
	}
	return slices.ContainsFunc(volumes, func(v corev1.Volume) bool {
		mounts := func(c corev1.Container) bool {
			return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name })
		}
		return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim &&
			(slices.ContainsFunc(spec.Containers, mounts) || slices.ContainsFunc(spec.InitContainers, mounts))
	})
}
