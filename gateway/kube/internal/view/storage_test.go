package view

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestUserOfAClaim(t *testing.T) {
	const volume, mount = "volumes: [{name: v, persistentVolumeClaim: {claimName: web}}, {name: tmp}], ", "[{name: a, volumeMounts: [{name: v}]}]"
	shutDown := withContainers("SHUTDOWN")
	for name, tt := range map[string]struct{ resource, pod, task, claim, want string }{
		"mounted":        {kinds.Deployments, "containers: " + mount, running, "", "pod web-h1-t1"},
		"init container": {kinds.Jobs, "initContainers: " + mount, completed, "", "pod web-t1"},
		"between tasks":  {kinds.Deployments, "containers: " + mount, shutDown, "", "pod web-h1-t1"},
		"scaled down":    {kinds.Deployments, "containers: " + mount, shutDown + "desired: TASK_STATE_REMOVE", "", ""},
		"stopped Job":    {kinds.Jobs, "containers: " + mount, shutDown, "", ""},
		"not scheduled":  {kinds.Deployments, "containers: " + mount, unplaced, "", ""},
		"not mounted":    {kinds.Deployments, kubetest.Container("volumeMounts: [{name: tmp}]"), running, "", ""},
		"pending claim":  {kinds.Deployments, "containers: " + mount, running, "status: {phase: Pending}", ""},
		"other claim":    {kinds.Deployments, "containers: " + mount, running, "metadata: {name: other}", ""},
	} {
		w := stage(t, tt.resource, scene{spec: kubetest.Nest("template.spec", volume+tt.pod), tasks: tasks{tt.task}})
		kubetest.Equal(t, name, w.state.User(kubetest.Object(t, kinds.PersistentVolumeClaims, tt.claim)), tt.want)
		w.apply(&update{GoneDocuments: []string{"shop/" + tt.resource + "/web"}})
		kubetest.Equal(t, name+" after the deletion", w.state.User(kubetest.Object(t, kinds.PersistentVolumeClaims)), "")
	}
}

func TestUserOfAPersistentVolume(t *testing.T) {
	v := kubetest.Object(t, kinds.PersistentVolumes, "spec: {claimRef: {namespace: shop, name: web, uid: a}}")
	for claim, want := range map[string]string{
		"metadata: {uid: a}":                                "claim shop/web",
		"spec: {volumeName: web}, status: {phase: Bound}":   "claim shop/web",
		"spec: {volumeName: web}, status: {phase: Pending}": "",
		"spec: {volumeName: other}, status: {phase: Bound}": "",
	} {
		w := newWorld(t)
		w.apply(&update{Documents: documents(kubetest.Object(t, kinds.PersistentVolumeClaims, claim))})
		kubetest.Equal(t, claim, w.state.User(v), want)
	}
}

func TestNodeThatLastUsedADirectory(t *testing.T) {
	w := newWorld(t)
	for i, directory := range []string{"/other", "/srv", "/srv"} { // from the latest use to the earliest
		v := binding.BoundVolume(kubetest.New[*corev1.PersistentVolumeClaim](t), kubetest.New[*corev1.PersistentVolume](t, "spec: {hostPath: {path: "+directory+"}}"))
		n := testNode(i, clusterpb.NodeStatus_STATE_READY)
		n.Volumes = []*clusterpb.NodeVolume{{Spec: v.GetSpec(), UsedAt: at(int64(-i))}}
		w.apply(&update{Nodes: []*clusterpb.Node{n}})
	}
	kubetest.Equal(t, "node", w.state.NodeWith("shop_web", "/srv"), "node1")
}

func TestSetsWithoutClaims(t *testing.T) {
	const paused = "policy {availability: AVAILABILITY_PAUSE} "
	for _, tt := range []struct {
		task, volume string
		want         int
	}{{running, "", 1}, {running, paused, 0}, {running, paused + "removed: true", 1}, {running + stopping, "", 0}, {running + "slot: 2", "", 0}} {
		w := stage(t, kinds.StatefulSets, scene{spec: "volumeClaimTemplates: [{metadata: {name: data}}]", tasks: tasks{tt.task}})
		w.apply(kubetest.Merge(t, &update{}, `volumes {id: "shop_data-web-0" `+tt.volume+"}"))
		kubetest.Equal(t, tt.task+tt.volume, len(w.state.SetsWithoutClaims()), tt.want)
	}
}
