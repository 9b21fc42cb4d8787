// Package kubeowned keeps the ordinary API from changing objects that were translated from Kubernetes objects. Such a
// change would make an object differ from the stored Kubernetes object, or forge an identity that network policies rely
// on.
package kubeowned

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/accountfiles"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

type labeled interface{ GetLabels() map[string]string }

// Check rejects a change that only the Kubernetes API may make. Scaling, restarting and pausing a service are
// allowed. The check applies to every caller, including root.
func Check(st *state.State, c *raftpb.Change) error {
	switch k := c.GetKind().(type) {
	case *raftpb.Change_PutService:
		return checkService(st, k.PutService)
	case *raftpb.Change_DeleteService:
		svc, _ := st.Service(k.DeleteService.GetId())
		return checkRemoval(st, "service "+svc.GetSpec().GetName(), svc.GetSpec())
	case *raftpb.Change_AutoscaleService:
		svc, _ := st.Service(k.AutoscaleService.GetId())
		return reject("service "+svc.GetSpec().GetName(), svc.GetSpec(), "autoscale")
	case *raftpb.Change_PutFile:
		return checkFile(st, k.PutFile)
	case *raftpb.Change_DeleteFile:
		f, _ := st.File(k.DeleteFile.GetId())
		return checkRemoval(st, file.Name(f.GetSpec()), f.GetSpec())
	case *raftpb.Change_CreateNetwork:
		return checkLabels(k.CreateNetwork.GetSpec())
	case *raftpb.Change_CreateVolume:
		return checkLabels(k.CreateVolume.GetSpec())
	case *raftpb.Change_UpdateVolume:
		return checkVolume(st, k.UpdateVolume)
	case *raftpb.Change_RemoveVolume:
		return checkVolumeRemoval(st, k.RemoveVolume.GetName())
	case *raftpb.Change_ChangeStack:
		return checkStack(st, k.ChangeStack)
	}
	return nil
}

// CheckCompose rejects a deploy or a rollback of a stack that is a Kubernetes namespace.
func CheckCompose(st *state.State, name string) error {
	if isNamespace(st, name) {
		return fmt.Errorf(`stack %[1]s is a Kubernetes namespace: use "kubectl -n %[1]s apply" or "kubectl -n %[1]s rollout undo", `+
			"or choose another stack name: %[2]w", name, errdefs.ErrFailedPrecondition)
	}
	return nil
}

func isNamespace(st *state.State, name string) bool {
	record, _ := state.Stack(st, name)
	return record.GetDocumentsVersion() != 0
}

func checkStack(st *state.State, c *raftpb.ChangeStack) (err error) {
	if state.ChangesDocuments(c) || c.GetRemove() {
		return nil
	}
	for _, p := range c.GetServices() {
		err = cmp.Or(err, checkService(st, p))
	}
	for _, p := range c.GetFiles() {
		err = cmp.Or(err, checkFile(st, p))
	}
	for _, n := range c.GetNetworks() {
		err = cmp.Or(err, checkLabels(n.GetSpec()))
	}
	for _, v := range c.GetNewVolumes() {
		err = cmp.Or(err, checkLabels(v.GetSpec()))
	}
	for _, v := range c.GetVolumes() {
		err = cmp.Or(err, checkVolume(st, v))
	}
	return err
}

func checkService(st *state.State, p *raftpb.PutService) error {
	svc, _ := st.Service(p.GetId())
	old, next := svc.GetSpec(), p.GetSpec()
	if kubename.Owner(old.GetLabels()) == "" {
		return checkOrdinaryService(st, old, next)
	}
	if p.GetRollback() {
		return reject("service "+old.GetName(), old, "rollout undo")
	}
	scaled := proto.CloneOf(next)
	scaled.Mode = old.GetMode()
	if !proto.Equal(scaled, old) {
		return reject("service "+old.GetName(), old, "edit")
	}
	return nil
}

func checkOrdinaryService(st *state.State, old, next *clusterpb.ServiceSpec) error {
	if len(next.GetTaskLabels()) > 0 {
		return fmt.Errorf("service %s: only the Kubernetes API sets task_labels: %w", next.GetName(), errdefs.ErrInvalidArgument)
	}
	skips := func(u *clusterpb.UpdateConfig) bool { return u.GetOnDelete() || u.GetPartition() > 0 }
	if skips(next.GetUpdate()) || skips(next.GetRollback()) || next.GetOrphaned() || len(next.GetTaskPolicies()) > 0 {
		return fmt.Errorf("service %s: only the Kubernetes API sets partition, on_delete, orphaned and task_policies: %w", next.GetName(), errdefs.ErrInvalidArgument)
	}
	if t := next.GetTask(); t.GetServiceAccount() != nil || t.GetServiceLinks() || len(accountfiles.All(t)) > 0 {
		return fmt.Errorf("service %s: only the Kubernetes API sets service_account, service_links and account_files: %w", next.GetName(), errdefs.ErrInvalidArgument)
	}
	err := checkLabels(next)
	for _, m := range pod.Mounts(next.GetTask()) {
		err = cmp.Or(err, checkLabels(m.GetVolume().GetVolume()))
	}
	if stack.Of(next) != stack.Of(old) {
		err = cmp.Or(err, CheckCompose(st, stack.Of(next)))
	}
	return err
}

func checkFile(st *state.State, p *raftpb.PutFile) error {
	f, _ := st.File(p.GetId())
	if owner := kubename.Owner(f.GetSpec().GetLabels()); owner != "" {
		return fmt.Errorf(`%s is generated for the Kubernetes object %s: change its source with "kubectl -n %s edit secret" or "edit configmap": %w`,
			file.Name(f.GetSpec()), owner, stack.Of(f.GetSpec()), errdefs.ErrFailedPrecondition)
	}
	return checkLabels(p.GetSpec())
}

// checkVolume allows an update that keeps the owner, such as a drain. A volume that has outlived its namespace may also
// lose its owner.
func checkVolume(st *state.State, u *raftpb.UpdateVolume) error {
	old := volumeSpec(st, u.GetName())
	switch owner := kubename.Owner(old.GetLabels()); {
	case owner != "" && owner == kubename.Owner(u.GetLabels()) && stack.Of(old) == stack.Of(u):
		return nil
	case owner == "" || !isNamespace(st, stack.Of(old)):
		return checkLabels(u)
	}
	return reject("volume "+u.GetName(), old, "edit")
}

// checkVolumeRemoval also protects a volume outside any stack, such as a restored volume, if a PersistentVolumeClaim
// uses it.
func checkVolumeRemoval(st *state.State, name string) error {
	spec := volumeSpec(st, name)
	if namespace, claim, _ := strings.Cut(name, "_"); stack.Of(spec) == "" && state.HasDocument(st, namespace, "persistentvolumeclaims/"+claim) {
		return fmt.Errorf(`volume %s is in use by a claim: first run "kubectl -n %s delete pvc %s": %w`, name, namespace, claim, errdefs.ErrFailedPrecondition)
	}
	return checkRemoval(st, "volume "+name, spec)
}

func volumeSpec(st *state.State, name string) *clusterpb.VolumeSpec {
	if v, ok := st.Volume(name); ok {
		return v.GetSpec()
	}
	for _, n := range state.VolumeHolders(st, name) {
		return volume.On(n, name).GetSpec()
	}
	return nil
}

func checkLabels(spec labeled) error {
	if _, ok := spec.GetLabels()[kubename.OwnerLabel]; ok {
		return fmt.Errorf("label %s: only the Kubernetes API sets it: %w", kubename.OwnerLabel, errdefs.ErrInvalidArgument)
	}
	return nil
}

// checkRemoval rejects the removal of an owned object. Leftover objects may be removed, such as a volume that "stack
// rm" kept.
func checkRemoval(st *state.State, name string, spec labeled) error {
	if !state.HasDocument(st, stack.Of(spec), kubename.Owner(spec.GetLabels())) {
		return nil
	}
	return reject(name, spec, "delete")
}

// reject returns an error that names the kubectl command to use, if the object has an owner.
func reject(name string, spec labeled, verb string) error {
	owner := kubename.Owner(spec.GetLabels())
	if owner == "" {
		return nil
	}
	return fmt.Errorf(`%s belongs to a Kubernetes object: use "kubectl -n %s %s %s": %w`, name, stack.Of(spec), verb, owner, errdefs.ErrFailedPrecondition)
}
