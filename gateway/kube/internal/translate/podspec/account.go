package podspec

import (
	"cmp"
	"maps"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// addAccount gives the pod its identity in the Kubernetes API, and the variables for Services.
func (b *builder) addAccount(t *clusterpb.TaskSpec) {
	field := func(name string) string {
		return b.field(&corev1.ObjectFieldSelector{FieldPath: name}, b.Path).template()
	}
	account := cmp.Or(objects.Get[*corev1.ServiceAccount](b.objects, accountName(b.spec)), &corev1.ServiceAccount{})
	t.ServiceAccount = &clusterpb.ServiceAccount{
		Name: accountName(b.spec), Namespace: b.objects.Namespace, PodName: field("metadata.name"), PodUid: field("metadata.uid"),
		Automount: ptr.Deref(cmp.Or(b.spec.AutomountServiceAccountToken, account.AutomountServiceAccountToken), true),
	}
	t.ServiceLinks = ptr.Deref(b.spec.EnableServiceLinks, corev1.DefaultEnableServiceLinks)
}

// isRootCA reports whether a source is the ConfigMap that the cluster provides.
func (b *builder) isRootCA(s source) bool {
	return s.resource == kinds.ConfigMaps && s.name == kubename.RootCAConfigMap && objects.Get[*corev1.ConfigMap](b.objects, s.name) == nil
}

// projectAccount marks the files of a projected volume whose content comes from the pod's node.
func (b *builder) projectAccount(t *tree, v *corev1.ProjectedVolumeSource) {
	for _, p := range v.Sources {
		if token := p.ServiceAccountToken; token != nil {
			mode := ptr.Deref(v.DefaultMode, corev1.ProjectedVolumeSourceDefaultMode)
			if b.setsUser() {
				mode |= 0o444 // Kubernetes makes that user the token's owner, but here root owns all files
			}
			t.files[path.Clean(token.Path)] = treeFile{mode: mode, fromNode: true, token: &clusterpb.TokenSpec{
				Audience: token.Audience, ExpirationSeconds: ptr.Deref(token.ExpirationSeconds, 3600),
			}}
		}
		s, items := projectionSource(p)
		if !b.isRootCA(s) {
			continue
		}
		if len(items) == 0 {
			items = []corev1.KeyToPath{{Path: kubename.RootCAKey}}
		}
		for _, item := range items {
			if f, ok := t.files[path.Clean(item.Path)]; ok {
				f.fromNode = true
				t.files[path.Clean(item.Path)] = f
			}
		}
	}
}

func (b *builder) setsUser() bool {
	return b.security.podContext().RunAsUser != nil ||
		slices.ContainsFunc(b.spec.Containers, func(c corev1.Container) bool { return c.SecurityContext != nil && c.SecurityContext.RunAsUser != nil })
}

func (t *tree) accountFiles() (list []*clusterpb.AccountFile) {
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		if f := t.files[name]; f.fromNode {
			list = append(list, &clusterpb.AccountFile{Path: name, Mode: uint32(f.mode), Token: f.token})
		}
	}
	return list
}
