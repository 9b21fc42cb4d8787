package stories

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes/kubectl"
)

// lockingWorkload returns a workload that runs as a user other than root and holds a lock on its volume. A second writer
// leaves the file "overlap". The container crashes when /d/crash appears.
func lockingWorkload(kind, name, fields string) string {
	return fmt.Sprintf(`
---
apiVersion: apps/v1
kind: %s
metadata: {name: %s}
spec:
  %s
  selector: {matchLabels: {app: %[2]s}}
  template:
    metadata: {labels: {app: %[2]s}}
    spec:
      securityContext: {runAsUser: 1000}
      volumes: [{name: d, persistentVolumeClaim: {claimName: %[2]s}}]
      containers:
      - name: app
        image: busybox:latest
        volumeMounts: [{name: d, mountPath: /d}]
        command: [sh, -c, 'trap "sleep 0.5; rmdir /d/lock" EXIT; trap exit TERM; mkdir /d/lock || touch /d/overlap; echo start >>/d/log;
          until rm /d/crash 2>/dev/null; do sleep 0.2; done; exit 1']
`, kind, name, fields)
}

func kubeClaim(name, fields string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s}, "+
		"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, %s}}", name, fields)
}

// hostVolume creates a PersistentVolume whose log contains the volume's name, and returns the log's path.
func (k *kube) hostVolume(name, source, fields string) string {
	dir := k.t.TempDir()
	log := filepath.Join(dir, "log")
	for _, err := range []error{os.WriteFile(log, []byte(name+"\n"), 0o600), os.Chown(log, 1000, 0), os.Chown(dir, 1000, 0)} {
		if err != nil {
			k.t.Fatal(err)
		}
	}
	k.Apply(fmt.Sprintf("apiVersion: v1\nkind: PersistentVolume\nmetadata: {name: %s}\n"+
		"spec: {storageClassName: manual, accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, %s: {path: %q}, %s}", name, source, dir, fields))
	return log
}

// awaitLog waits until a lockingWorkload's log matches the pattern, and fails if two pods have overlapped.
func (k *kube) awaitLog(pod, pattern string) {
	k.t.Helper()
	k.await("^"+pattern+`lock\nlog\n$`, "exec", pod, "--", "sh", "-c", "cat /d/log; ls /d")
}

// claimInUse checks that a claim has one writer, and keeps its data until its pod is deleted.
func (k *kube) claimInUse() {
	manifest := lockingWorkload("Deployment", "store", "") + "---\n" + kubeClaim("store", "")
	k.Apply(manifest)
	k.awaitLog("deployment/store", `start\n`)
	k.Must("set", "env", "deployment/store", "A=1")
	k.awaitLog("deployment/store", `(start\n){2}`)
	k.Must("delete", "pods", "-l", "app=store", "--wait=false")
	k.awaitLog("deployment/store", `(start\n){3}`)
	k.Must("delete", "deployment", "store")
	k.Apply(manifest)
	k.awaitLog("deployment/store", `(start\n){4}`)

	k.Must("delete", "pvc", "store", "--wait=false")
	k.Must("exec", "deployment/store", "--", "touch", "/d/crash")
	k.awaitLog("deployment/store", `(start\n){5}`)
	k.expect(`store +Terminating`, "get", "pvc")
	k.Must("delete", "pods", "-l", "app=store", "--wait=false")
	k.await(`not found`, "get", "pvc", "store")
	k.Must("delete", "deployment", "store")
}

// persistentVolumes checks that pods wait for their PersistentVolumes, and stay on the nodes that have the data.
func (k *kube) persistentVolumes() {
	const manual, nodeName = "storageClassName: manual", "jsonpath={.items[0].spec.nodeName}"
	set := lockingWorkload("StatefulSet", "set", "volumeClaimTemplates: ["+kubeClaim("d", manual)+"]")
	k.Apply(strings.Replace(set, "runAsUser: 1000", "runAsUser: 2000, fsGroup: 2000", 1))
	k.await(`"d-set-0" is not bound`, "describe", "pod", "set-0")
	k.hostVolume("disk", "local", "nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node3]}]}]}}")
	k.awaitLog("set-0", `disk\nstart\n`)
	k.expect(`^node3$`, "get", "pods", "-l", "app=set", "-o", nodeName)

	manifest := lockingWorkload("Deployment", "host", "") + "---\n" + kubeClaim("host", manual)
	k.Apply(manifest)
	log := k.hostVolume("path", "hostPath", "persistentVolumeReclaimPolicy: Delete")
	k.awaitLog("deployment/host", `path\nstart\n`)
	node := k.Must("get", "pods", "-l", "app=host", "-o", nodeName)
	k.await(`muster.kube.node: `+node, "describe", "pv", "path")
	k.Must("drain", node, "--pod-selector=app=host", kubeTimeout)
	k.await(`default_host is on node `+node, "describe", "pods", "-l", "app=host")

	k.Pipe(manifest, "delete", "-f", "-", kubeTimeout)
	k.expect(`path +1Gi +RWO +Delete +Released +default/host +manual`, "get", "pv")
	k.Must("patch", "pv", "path", "-p", `{"spec":{"claimRef":null}}`)
	k.Apply(manifest)
	k.await(`topology of a volume`, "describe", "pods", "-l", "app=host")
	k.Must("uncordon", node)
	k.awaitLog("deployment/host", `path\n(start\n){2}`)
	k.Must("delete", "deployment/host", "statefulset/set", "pvc/host", "pvc/d-set-0", "pv/path", "pv/disk", kubeTimeout)
	if _, err := os.Stat(log); err != nil {
		k.t.Errorf("the host's data: %v", err)
	}
}

// storageAccess checks that a deployer cannot reach a PersistentVolume, whichever object is created first.
func (k *kube) storageAccess() {
	k.Must("create", "namespace", "team")
	k.c.Nodes[0].MustMuster("user", "create", "--role", "deployer,stack=team", "team")
	deployer := kubectl.New(k.t, k.c.Nodes[0], "--user", "team")
	reject := func(c *kubectl.Client, manifest, want string) {
		k.t.Helper()
		if r := c.Run("---\n"+manifest, "-n", "team", "apply", "-f", "-"); r.Exit == 0 || !strings.Contains(r.Stderr, want) {
			k.t.Errorf("%s: exit %d, %s, want %s", manifest, r.Exit, r.Stderr, want)
		}
	}
	const static, needsAdmin = `storageClassName: ""`, "a claim for a PersistentVolume"
	reject(deployer, kubeClaim("a", static), needsAdmin)
	reject(deployer, lockingWorkload("StatefulSet", "a", "replicas: 0\n  volumeClaimTemplates: ["+kubeClaim("d", static)+"]"), needsAdmin)
	k.Apply("---\n"+kubeClaim("a", static), "-n", "team")
	reject(deployer, lockingWorkload("Deployment", "a", ""), needsAdmin)
	deployer.Apply(lockingWorkload("Deployment", "b", ""), "-n", "team")
	reject(k.Client, kubeClaim("b", static), "deployments/b already refers to claim b")
	k.Must("delete", "namespace", "team", kubeTimeout)
}

// drainSingle checks that a drain drops no request of a single stateless replica, and ends if no other node is left.
func (k *kube) drainSingle() {
	k.Must("create", "deployment", "sole", "--image=nginx:1")
	k.Must("create", "service", "nodeport", "sole", "--tcp=80", "--node-port=30081")
	k.Must("rollout", "status", "deployment/sole", kubeTimeout)
	k.awaitPage(":30081/version", `^nginx:1$`)
	gently := load.Config{Clients: 1, Pause: 20 * time.Millisecond}
	traffic := k.c.Request(k.c.Nodes[:1], ":30081/quiet", gently, gently)
	k.Must("drain", k.Must("get", "pods", "-l", "app=sole", "-o", "jsonpath={.items[0].spec.nodeName}"), "--pod-selector=app=sole", kubeTimeout)
	traffic.None()
	k.Must("drain", "node1", "node2", "node3", "--pod-selector=app=sole", kubeTimeout)
	k.Must("delete", "deployment/sole", "service/sole")
	k.Must("uncordon", "node1", "node2", "node3")
}
