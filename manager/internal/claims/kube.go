package claims

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubeclaim"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/internal/accounts"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// awaitedClaim returns the reason why a pod cannot use one of its PersistentVolumeClaims, or "".
func (g Gate) awaitedClaim(t *clusterpb.Task) string {
	predecessor, _ := g.st.Task(t.GetPredecessor())
	svc, _ := g.st.Service(t.GetServiceId())
	isPod := kubename.Owner(svc.GetSpec().GetLabels()) != "" // the Kubernetes API provisions no claim for a one-off task
	for _, declared := range Volumes(t.GetServiceName(), t.GetSpec()) {
		if kubename.Claim(declared.GetLabels()) == "" {
			continue
		}
		for _, name := range spec.VolumesOf(t, nil) {
			v, recorded := g.st.Volume(name)
			namespace, claim, _ := strings.Cut(name, "_")
			switch stored := claimState(g.st, namespace, claim); {
			case !Overlap(declared.GetName(), name):
			case kubename.IsUnbound(v.GetSpec().GetOptions()), !recorded && kubename.IsStatic(declared.GetLabels()) && g.volume(name) == nil:
				return fmt.Sprintf("persistentvolumeclaim %q is not bound to a PersistentVolume", claim)
			case !kubepod.Continues(t, predecessor) && stored.Terminating:
				return fmt.Sprintf("persistentvolumeclaim %q is being deleted", claim)
			case isPod && stored.Unprovisioned && servesKubernetes(g.st):
				return kubeclaim.WaitReason(claim)
			}
		}
	}
	return ""
}

// servesKubernetes reports whether a manager is up that can provision claims. Without one, no PersistentVolume can
// arrive either, so a pod has no reason to wait.
func servesKubernetes(st *state.State) bool {
	for n := range st.Nodes() {
		if n.GetRole() == role.Manager && n.GetDescription().GetKubeAddr() != "" && !lifecycle.Down(n) {
			return true
		}
	}
	return false
}

func claimState(st *state.State, namespace, claim string) kubeclaim.State {
	d, _ := state.Document(st, state.DocumentID(namespace, &clusterpb.Document{Resource: "persistentvolumeclaims", Name: claim}))
	return kubeclaim.StateOf(d)
}

// checkStaticClaims rejects a new claim for a PersistentVolume if a workload that a deployer may have written already
// refers to it. The workload would gain a host directory that no admin has granted to it.
func (l lookup) checkStaticClaims(set *raftpb.ChangeStack) error {
	created := slices.Clone(set.GetNewVolumes())
	for _, v := range set.GetSuccessors() {
		created = append(created, v)
	}
	for _, v := range created {
		if !kubename.IsUnbound(v.GetSpec().GetOptions()) {
			continue
		}
		for _, svc := range state.StackServices(l.st, set.GetName()) {
			if l.gainsPrivilege(svc, v.GetSpec().GetName()) {
				return fmt.Errorf("%s already refers to claim %s, and users who are not admins may have written it: "+
					"delete that workload, create the claim, and apply the workload as an admin: %w",
					kubename.Owner(svc.GetSpec().GetLabels()), kubename.Claim(v.GetSpec().GetLabels()), errdefs.ErrFailedPrecondition)
			}
		}
	}
	return nil
}

// gainsPrivilege reports whether a service that a deployer can change mounts the named volume.
func (l lookup) gainsPrivilege(svc *clusterpb.Service, name string) bool {
	mayUpdate := func(u *clusterpb.User) bool {
		return !access.IsAdmin(u) && access.Allows(u, access.UpdateService, access.ObjectOf(event.Service, svc.GetSpec()))
	}
	mounts := slices.ContainsFunc(Specs(l.st, svc), func(t *clusterpb.TaskSpec) bool {
		return slices.ContainsFunc(Volumes(svc.GetSpec().GetName(), t), func(v *clusterpb.VolumeSpec) bool {
			return Overlap(v.GetName(), name) && access.VolumePrivilege(v) == "" && access.TaskPrivilege(t) == ""
		})
	})
	return mounts && (slices.ContainsFunc(Users(l.st), mayUpdate) || accountMayWrite(l.st, svc))
}

// accountMayWrite reports whether a binding lets a service account write the workload of a service.
func accountMayWrite(st *state.State, svc *clusterpb.Service) bool {
	resource, name, _ := strings.Cut(kubename.Owner(svc.GetSpec().GetLabels()), "/")
	group := map[string]string{"deployments": "apps", "statefulsets": "apps", "daemonsets": "apps", "jobs": "batch", "cronjobs": "batch"}[resource]
	return slices.ContainsFunc([]string{"create", "update", "patch"}, func(verb string) bool {
		return accounts.Policy(st).AllowsAnyone(&kubepb.Action{Verb: verb, Group: group, Resource: resource, Namespace: stack.Of(svc.GetSpec()), Name: name})
	})
}
