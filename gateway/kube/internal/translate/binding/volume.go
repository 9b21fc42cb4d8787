package binding

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/muster/muster/gateway/kube/internal/translate/podspec"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// NodeAnnotation records on a PersistentVolume the node whose directory has the data, for the volume's next claim.
const NodeAnnotation = "muster.kube.node"

// IsShared reports whether a claim requests access from several nodes.
func IsShared(c *claim) bool {
	return slices.Contains(c.Spec.AccessModes, corev1.ReadWriteMany) || slices.Contains(c.Spec.AccessModes, corev1.ReadOnlyMany)
}

// OwnVolume returns the muster volume of a claim that has no PersistentVolume.
func OwnVolume(c *claim) *clusterpb.DeclaredVolume {
	policy := &clusterpb.VolumePolicy{Scope: clusterpb.VolumePolicy_SCOPE_SINGLE}
	if slices.Contains(c.Spec.AccessModes, corev1.ReadWriteOncePod) {
		policy.Sharing = clusterpb.VolumePolicy_SHARING_NONE
	}
	return &clusterpb.DeclaredVolume{Spec: podspec.ClaimVolume(c.Namespace, c.Name), Policy: policy}
}

// Placeholder returns the muster volume of a pending claim. No node can mount it.
func Placeholder(c *claim) *clusterpb.DeclaredVolume {
	d := OwnVolume(c)
	d.Spec.Options = map[string]string{"type": kubename.UnboundType, "device": kubename.UnboundType}
	d.Policy.Availability = clusterpb.VolumePolicy_AVAILABILITY_PAUSE
	return d
}

// BoundVolume returns the muster volume of a claim that is bound to v.
func BoundVolume(c *claim, v *volume) *clusterpb.DeclaredVolume {
	d := OwnVolume(c)
	d.Spec.Options = mountOptions(v)
	d.Policy.NodeSelectors = podspec.VolumeSelectors(v.Spec.NodeAffinity, v.Annotations[NodeAnnotation])
	if v.Spec.NFS != nil && IsShared(c) {
		d.Policy.Scope = clusterpb.VolumePolicy_SCOPE_MULTI
	}
	if v.Spec.Local != nil {
		d.Spec.Labels[kubename.LocalLabel] = "true"
	}
	if host := v.Spec.HostPath; host != nil && ptr.Deref(host.Type, "") != corev1.HostPathDirectory {
		d.Spec.Labels[kubename.CreateLabel] = "true"
	}
	return d
}

// Directory returns the path of a hostPath or local volume, or "".
func Directory(v *volume) string {
	switch {
	case v.Spec.HostPath != nil:
		return path.Clean(v.Spec.HostPath.Path)
	case v.Spec.Local != nil:
		return path.Clean(v.Spec.Local.Path)
	}
	return ""
}

func mountOptions(v *volume) map[string]string {
	flags, nfs := slices.Clone(v.Spec.MountOptions), v.Spec.NFS
	if nfs == nil {
		// Not rbind: unmounting a recursive bind of a shared mount would also unmount the host's file systems below it.
		return map[string]string{"type": kubename.DirectoryType, "device": Directory(v), "o": strings.Join(append(flags, "bind"), ",")}
	}
	if nfs.ReadOnly {
		flags = append(flags, "ro")
	}
	server := nfs.Server
	if addr, err := netip.ParseAddr(server); err == nil && addr.Is6() {
		server = "[" + server + "]"
	}
	return map[string]string{"type": "nfs", "device": server + ":" + nfs.Path, "o": strings.Join(flags, ",")}
}
