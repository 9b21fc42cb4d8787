package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/muster/muster/integration/internal/kubeuser"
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

// hostVolume creates a PersistentVolume whose log contains the volume's name, and returns the log's path.
func (k steps) hostVolume(name, source, fields string) string {
	dir := k.T.TempDir()
	log := filepath.Join(dir, "log")
	for _, err := range []error{os.WriteFile(log, []byte(name+"\n"), 0o600), os.Chown(log, 1000, 0), os.Chown(dir, 1000, 0)} {
		if err != nil {
			k.T.Fatal(err)
		}
	}
	k.Apply(fmt.Sprintf("apiVersion: v1\nkind: PersistentVolume\nmetadata: {name: %s}\n"+
		"spec: {storageClassName: manual, accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, %s: {path: %q}, %s}", name, source, dir, fields))
	return log
}

// awaitLog waits until a lockingWorkload's log matches the pattern, and fails if two pods have overlapped.
func (k steps) awaitLog(pod, pattern string) {
	k.T.Helper()
	k.Await("^"+pattern+`lock\nlog\n$`, "exec", pod, "--", "sh", "-c", "cat /d/log; ls /d")
}

// claimInUse checks that a claim has one writer, and keeps its data until its pod is deleted.
func (k steps) claimInUse() {
	manifest := lockingWorkload("Deployment", "store", "") + "---\n" + kubeuser.Claim("store", "")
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
	k.Expect(`store +Terminating`, "get", "pvc")
	k.Must("delete", "pods", "-l", "app=store", "--wait=false")
	k.Await(`not found`, "get", "pvc", "store")
	k.Must("delete", "deployment", "store")
}

// persistentVolumes checks that pods wait for their PersistentVolumes, and stay on the nodes that have the data.
func (k steps) persistentVolumes() {
	const manual, nodeName = "storageClassName: manual", "jsonpath={.items[0].spec.nodeName}"
	set := lockingWorkload("StatefulSet", "set", "volumeClaimTemplates: ["+kubeuser.Claim("d", manual)+"]")
	k.Apply(strings.Replace(set, "runAsUser: 1000", "runAsUser: 2000, fsGroup: 2000", 1))
	k.Await(`"d-set-0" is not bound`, "describe", "pod", "set-0")
	k.hostVolume("disk", "local", "nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node3]}]}]}}")
	k.awaitLog("set-0", `disk\nstart\n`)
	k.Expect(`^node3$`, "get", "pods", "-l", "app=set", "-o", nodeName)

	manifest := lockingWorkload("Deployment", "host", "") + "---\n" + kubeuser.Claim("host", manual)
	k.Apply(manifest)
	log := k.hostVolume("path", "hostPath", "persistentVolumeReclaimPolicy: Delete")
	k.awaitLog("deployment/host", `path\nstart\n`)
	node := k.Must("get", "pods", "-l", "app=host", "-o", nodeName)
	k.Await(`muster.kube.node: `+node, "describe", "pv", "path")
	k.Must("drain", node, "--pod-selector=app=host", kubeuser.Timeout)
	k.Await(`default_host is on node `+node, "describe", "pods", "-l", "app=host")

	k.Pipe(manifest, "delete", "-f", "-", kubeuser.Timeout)
	k.Expect(`path +1Gi +RWO +Delete +Released +default/host +manual`, "get", "pv")
	k.Must("patch", "pv", "path", "-p", `{"spec":{"claimRef":null}}`)
	k.Apply(manifest)
	k.Await(`topology of a volume`, "describe", "pods", "-l", "app=host")
	k.Must("uncordon", node)
	k.awaitLog("deployment/host", `path\n(start\n){2}`)
	k.Must("delete", "deployment/host", "statefulset/set", "pvc/host", "pvc/d-set-0", "pv/path", "pv/disk", kubeuser.Timeout)
	if _, err := os.Stat(log); err != nil {
		k.T.Errorf("the host's data: %v", err)
	}
}

// storageAccess checks that a deployer cannot reach a PersistentVolume, whichever object is created first.
func (k steps) storageAccess() {
	k.Must("create", "namespace", "team")
	k.Fleet.Nodes[0].MustMuster("user", "create", "--role", "deployer,stack=team", "team")
	deployer := kubectl.New(k.T, k.Fleet.Nodes[0], "--user", "team")
	reject := func(c *kubectl.Client, manifest, want string) {
		k.T.Helper()
		if r := c.Run("---\n"+manifest, "-n", "team", "apply", "-f", "-"); r.Exit == 0 || !strings.Contains(r.Stderr, want) {
			k.T.Errorf("%s: exit %d, %s, want %s", manifest, r.Exit, r.Stderr, want)
		}
	}
	const static, needsAdmin = `storageClassName: ""`, "a claim for a PersistentVolume"
	reject(deployer, kubeuser.Claim("a", static), needsAdmin)
	reject(deployer, lockingWorkload("StatefulSet", "a", "replicas: 0\n  volumeClaimTemplates: ["+kubeuser.Claim("d", static)+"]"), needsAdmin)
	k.Apply("---\n"+kubeuser.Claim("a", static), "-n", "team")
	reject(deployer, lockingWorkload("Deployment", "a", ""), needsAdmin)
	deployer.Apply(lockingWorkload("Deployment", "b", ""), "-n", "team")
	reject(k.Client, kubeuser.Claim("b", static), "deployments/b already refers to claim b")
	k.Must("delete", "namespace", "team", kubeuser.Timeout)
}

// drainSingle checks that a drain drops no request of a single stateless replica, and ends if no other node is left.
func (k steps) drainSingle() {
	k.Must("create", "deployment", "sole", "--image=nginx:1")
	k.Must("create", "service", "nodeport", "sole", "--tcp=80", "--node-port=30081")
	k.Must("rollout", "status", "deployment/sole", kubeuser.Timeout)
	k.AwaitPage(":30081/version", `^nginx:1$`)
	gently := load.Config{Clients: 1, Pause: 20 * time.Millisecond}
	traffic := k.Fleet.Request(k.Fleet.Nodes[:1], ":30081/quiet", gently, gently)
	k.Must("drain", k.Must("get", "pods", "-l", "app=sole", "-o", "jsonpath={.items[0].spec.nodeName}"), "--pod-selector=app=sole", kubeuser.Timeout)
	traffic.None()
	k.Must("drain", "node1", "node2", "node3", "--pod-selector=app=sole", kubeuser.Timeout)
	k.Must("delete", "deployment/sole", "service/sole")
	k.Must("uncordon", "node1", "node2", "node3")
}
