package binding

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/internal/kube/kubename"
)

func newVolume(t *testing.T, name, fields string) *volume {
	t.Helper()
	return kubetest.New[*volume](t, fmt.Sprintf("metadata: {name: %s, labels: {disk: %[1]s}}, spec: {%s}", name, fields))
}

// newClaim returns a claim with the class "". Its UID is its name.
func newClaim(t *testing.T, name, fields string) *claim {
	t.Helper()
	return kubetest.New[*claim](t, "spec: {storageClassName: ''}", fmt.Sprintf("metadata: {name: %s, uid: %[1]s}, spec: {%s}", name, fields))
}

func inventory(all ...kinds.Object) *Inventory {
	return New(func(resource string) []kinds.Object {
		return slices.DeleteFunc(slices.Clone(all), func(obj kinds.Object) bool { return kinds.Of(obj).Plural != resource })
	})
}

func TestMatch(t *testing.T) {
	const large, named = "capacity: {storage: 2Gi}", "claimRef: {namespace: shop, name: data"
	for name, tt := range map[string]struct{ a, b, claim, want string }{
		"first":                {"", "", "", "a"},
		"smallest":             {large, "", "", "b"},
		"fewest modes":         {"accessModes: [ReadWriteOnce, ReadWriteMany]", large, "", "b"},
		"too small":            {"capacity: {storage: 1G}", "", "", "b"},
		"other mode":           {"accessModes: [ReadOnlyMany]", "", "", "b"},
		"other class":          {"storageClassName: a", "", "", "b"},
		"default class":        {"", "", "storageClassName: null", ""},
		"selector":             {"", "", "storageClassName: null, selector: {matchLabels: {disk: b}}", "b"},
		"name before selector": {"", "", "volumeName: b, selector: {matchLabels: {disk: a}}", "b"},
		"name with a class":    {"", "", "volumeName: b, storageClassName: a", ""},
		"name without a class": {"", "storageClassName: a", "volumeName: b, storageClassName: null", ""},
		"name in k3s' default": {"", "storageClassName: local-path", "volumeName: b, storageClassName: null", "b"},
		"named by the volume":  {"", named + "}", "", "b"},
		"reserved":             {named + "}", named + ", uid: data}", "", "b"},
		"released":             {named + ", uid: earlier}", "", "", "b"},
		"for other claims":     {"claimRef: {namespace: shop, name: other}", "claimRef: {namespace: other, name: data}", "", ""},
	} {
		c := newClaim(t, "data", tt.claim)
		got := inventory(c, newVolume(t, "a", tt.a), newVolume(t, "b", tt.b)).Match(c)
		kubetest.Equal(t, name, cmp.Or(got, &volume{}).Name, tt.want)
	}
}

func TestVolumesOfOtherClaimsAreSkipped(t *testing.T) {
	const unfit = "accessModes: [ReadOnlyMany], volumeName: "
	bound, terminating := newClaim(t, "bound", unfit+"a"), newVolume(t, "c", "")
	bound.Status.Phase = corev1.ClaimBound
	terminating.DeletionTimestamp = &metav1.Time{}
	inv := inventory(newVolume(t, "a", ""), newVolume(t, "b", ""), terminating, newVolume(t, "d", ""),
		bound, newClaim(t, "waiting", "volumeName: b"), newClaim(t, "unfit", unfit+"d"))
	kubetest.Match(t, "new claim", inv.Match(newClaim(t, "data", "")), "metadata: {name: d}")
	kubetest.Match(t, "bound claim", inv.Match(bound), "metadata: {name: a}")
}

func TestRequests(t *testing.T) {
	inv := inventory(kubetest.Object(t, kinds.StorageClasses), newVolume(t, "a", "storageClassName: fast, claimRef: {namespace: shop, name: named, uid: old}"))
	for fields, want := range map[string]bool{
		"storageClassName: null":               false,
		"storageClassName: gp2":                false,
		"storageClassName: gp2, volumeName: b": true,
		"storageClassName: gp2, selector: {}":  true,
		"storageClassName: ''":                 true,
		"storageClassName: web":                true,
		"storageClassName: fast":               true,
	} {
		kubetest.Equal(t, fields, inv.Requests(newClaim(t, "data", fields)), want)
	}
	plain := newClaim(t, "named", "storageClassName: null")
	kubetest.Equal(t, "named by a volume", inv.Requests(plain), true)
	kubetest.Equal(t, "volume of the default class", inventory(newVolume(t, "a", "storageClassName: muster")).Requests(plain), true)
}

func TestBoundVolume(t *testing.T) {
	const nfs, single = "hostPath: null, nfs: {server: 192.0.2.1, path: /a}", "scope: SCOPE_SINGLE"
	for _, tt := range []struct{ source, mode, options, label, policy string }{
		{"", "ReadWriteMany", "device: /srv, o: bind", kubename.CreateLabel, single},
		{"hostPath: {type: Directory}, mountOptions: [ro]", "ReadWriteOncePod", "o: 'ro,bind'", "", single + " sharing: SHARING_NONE"},
		{"hostPath: null, local: {path: /a/}", "ReadWriteOnce", "device: /a", kubename.LocalLabel, single},
		{nfs, "ReadWriteOnce", "type: nfs, device: '192.0.2.1:/a', o: ''", "", single},
		{nfs, "ReadOnlyMany", "", "", "scope: SCOPE_MULTI"},
		{"hostPath: null, nfs: {server: '::1', path: /a, readOnly: true}", "ReadWriteMany", "device: '[::1]:/a', o: ro", "", "scope: SCOPE_MULTI"},
	} {
		d := BoundVolume(newClaim(t, "data", "accessModes: ["+tt.mode+"]"), newVolume(t, "a", tt.source))
		kubetest.Match(t, tt.source, d.GetSpec().GetOptions(), tt.options)
		kubetest.EqualProto(t, tt.source, d.GetPolicy(), tt.policy)
		for _, label := range []string{kubename.CreateLabel, kubename.LocalLabel} {
			kubetest.Equal(t, tt.source+" has "+label, d.GetSpec().GetLabels()[label] == "true", label == tt.label)
		}
	}
}
