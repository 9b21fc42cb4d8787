package kubernetes

import (
	"fmt"
	"testing"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

const partitionedPods = `
{apiVersion: v1, kind: Pod, metadata: {name: patient}, spec: {%[1]s, tolerations: [{key: gpu, operator: Exists}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: hasty}, spec: {%[1]s, %[2]s}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {backoffLimit: 0, template: {spec: {%[1]s, %[2]s, restartPolicy: Never}}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec: {selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, spec: {%[1]s, %[2]s}}}`

// TestPodsRunOnce cuts a worker off, and checks that none of its pods gets a second copy.
func TestPodsRunOnce(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1, kubectl.Flag)
	c.Load(pack.Busybox("busybox:1"), c.Nodes...)
	k := &kubeuser.User{Client: kubectl.New(t, c.Nodes[0]), T: t, Fleet: c}
	manifest := "---" + fmt.Sprintf(partitionedPods,
		`terminationGracePeriodSeconds: 0, volumes: [{name: d, emptyDir: {}}], `+
			`containers: [{name: app, image: "busybox:1", command: [sleep, "3600"], volumeMounts: [{name: d, mountPath: /d}]}]`,
		`tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 3}]`)
	k.Must("cordon", "node1")
	k.Apply(manifest)
	k.Await(`(?s)(1/1 +Running.*){4}`, "get", "pods")
	k.Must("uncordon", "node1")
	k.Must("exec", "patient", "--", "touch", "/d/kept")
	k.Apply(manifest)
	k.Must("patch", "pod", "patient", "-p", `{"spec": {"tolerations": [{"key": "gpu", "operator": "Exists"}, {"key": "ssd", "operator": "Exists"}]}}`)

	c.Nodes[1].Isolate()
	k.Must("wait", "--for=condition=Failed", "job/migrate", kubeuser.Timeout)
	k.Await(`^db-0 .*Terminating.*node2.*\nhasty .*Terminating.*node2.*\npatient .*Running.*node2.*\s*$`, "get", "pods", "-o", "wide", "--no-headers")
	k.Expect(`(?s)\n +Ready +False.*unreachable:NoExecute op=Exists for 300s`, "describe", "pod", "patient")
	k.Must("delete", "pod", "db-0", "--force", "--wait=false")
	k.Await(`1/1 +Running.*node1`, "get", "pod", "db-0", "-o", "wide")

	c.Nodes[1].Heal()
	k.Await(`^db-0 +1/1.*\npatient +1/1 +Running +0 .*\s*$`, "get", "pods", "--no-headers")
	k.Await(`^kept`, "exec", "patient", "--", "ls", "/d")
}

// editedPod records each start of its init container and its main container in an emptyDir.
const editedPod = `
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  nodeName: node2
  restartPolicy: Never
  terminationGracePeriodSeconds: 0
  volumes: [{name: d, emptyDir: {}}]
  initContainers:
  - {name: init, image: "busybox:1", volumeMounts: [{name: d, mountPath: /d}], command: [sh, -c, 'printf i >>/d/starts']}
  containers:
  - {name: app, image: "absent:1", imagePullPolicy: Never, volumeMounts: [{name: d, mountPath: /d}], command: [sh, -c, 'printf a >>/d/starts; exec sleep 3600']}
  - {name: second, image: "busybox:1", command: [sleep, "3600"]}`

// TestSetImageOfABarePod uses images that only the other node has.
func TestSetImageOfABarePod(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1, kubectl.Flag)
	for _, name := range []string{"busybox:1", "busybox:2", "busybox:3"} {
		c.Load(pack.Busybox(name), c.Nodes[0])
	}
	k := &kubeuser.User{Client: kubectl.New(t, c.Nodes[0]), T: t, Fleet: c}
	k.Apply(editedPod)
	k.Await(`ErrImage|ImagePullBackOff`, "get", "pods")
	address := k.Must("get", "pod", "app", "-o", "jsonpath={.status.podIP}")
	expect := func(restarts, starts string) {
		t.Helper()
		k.Await("^"+address+" true true "+restarts+"$", "get", "pod", "app", "-o",
			"jsonpath={.status.podIP} {.status.containerStatuses[*].ready} {.status.containerStatuses[*].restartCount}")
		k.Await("^"+starts+"$", "exec", "app", "-c", "app", "--", "cat", "/d/starts")
	}
	k.Must("set", "image", "pod/app", "app=busybox:1")
	expect("0 0", "ia")
	k.Must("set", "image", "pod/app", "app=busybox:2", "init=busybox:2")
	expect("1 0", "iaa")

	c.Nodes[1].Stop()
	k.Must("set", "image", "pod/app", "app=absent:2")
	c.Nodes[1].Start()
	k.Await(`ErrImage|ImagePullBackOff`, "get", "pods")
	k.Must("set", "image", "pod/app", "app=busybox:3")
	expect("2 0", "iaaa")
}
