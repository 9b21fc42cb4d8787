package stories

import (
	"fmt"
	"testing"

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
	k := &kube{Client: kubectl.New(t, c.Nodes[0]), t: t, c: c}
	manifest := "---" + fmt.Sprintf(partitionedPods,
		`terminationGracePeriodSeconds: 0, volumes: [{name: d, emptyDir: {}}], `+
			`containers: [{name: app, image: "busybox:1", command: [sleep, "3600"], volumeMounts: [{name: d, mountPath: /d}]}]`,
		`tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 3}]`)
	k.Must("cordon", "node1")
	k.Apply(manifest)
	k.await(`(?s)(1/1 +Running.*){4}`, "get", "pods")
	k.Must("uncordon", "node1")
	k.Must("exec", "patient", "--", "touch", "/d/kept")
	k.Apply(manifest)
	k.Must("patch", "pod", "patient", "-p", `{"spec": {"tolerations": [{"key": "gpu", "operator": "Exists"}, {"key": "ssd", "operator": "Exists"}]}}`)

	c.Nodes[1].Isolate()
	k.Must("wait", "--for=condition=Failed", "job/migrate", kubeTimeout)
	k.await(`^db-0 .*Terminating.*node2.*\nhasty .*Terminating.*node2.*\npatient .*Running.*node2.*\s*$`, "get", "pods", "-o", "wide", "--no-headers")
	k.expect(`(?s)\n +Ready +False.*unreachable:NoExecute op=Exists for 300s`, "describe", "pod", "patient")
	k.Must("delete", "pod", "db-0", "--force", "--wait=false")
	k.await(`1/1 +Running.*node1`, "get", "pod", "db-0", "-o", "wide")

	c.Nodes[1].Heal()
	k.await(`^db-0 +1/1.*\npatient +1/1 +Running +0 .*\s*$`, "get", "pods", "--no-headers")
	k.await(`^kept`, "exec", "patient", "--", "ls", "/d")
}
