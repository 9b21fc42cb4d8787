package stories

import (
	"fmt"
	"strings"
)

// liveFiles edits the sources of one pod's files, while its daemon and one of its containers restart.
func (k *kube) liveFiles() {
	const manifest = "testdata/kubernetes/reloader.yaml"
	k.Must("apply", "-f", manifest)
	k.Must("rollout", "status", "deployment/reloader", kubeTimeout)
	name := strings.TrimSpace(k.Must("get", "pods", "-l", "app=reloader", "-o", "name"))
	in := func(container, script string) []string {
		return []string{"exec", name, "-c", container, "--", "sh", "-c", script}
	}
	show := in("app", `echo $LEVEL $(cd /settings; grep -H . *) $(cd /extra; grep -H . *)`)
	k.expect(`^one fixed:one level:one old:x\n$`, show...)
	k.expect(`^[1-9]\d* \.\.data/level\n$`, in("app", `echo $CPUS $(readlink /settings/level)`)...)

	k.c.Nodes[2].KillDaemon()
	k.Must("patch", "configmap", "settings", "-p", `{"data": {"level": "two", "old": null, "new": "y"}}`)
	k.c.Nodes[2].Start()
	k.await(`^one fixed:one level:two new:y\n$`, show...)
	k.Must("create", "secret", "generic", "late", "--from-literal=key=z")
	k.Must("label", name, "role=primary")
	k.await(`^one fixed:one level:two new:y key:z role:primary\n$`, show...)

	k.Must(in("helper", `kill $(cat /dev/shm/pid)`)...)
	k.await(`^had one\n$`, "get", name, "-o", "jsonpath={.status.containerStatuses[0].lastState.terminated.message}")
	k.await(`^two fixed:two level:two `, show...)

	// The rollout to another ConfigMap is stuck. The old pod still follows the Secret, which both templates mount.
	k.Must("create", "configmap", "other", "--from-literal=level=three")
	k.Must("patch", "deployment", "reloader", "-p",
		`{"spec": {"template": {"spec": {"nodeName": "absent", "volumes": [{"name": "settings", "configMap": {"name": "other"}}]}}}}`)
	k.Must("delete", "secret", "late")
	k.await(`^two fixed:two level:two new:y role:primary\n$`, show...)
	k.Must("delete", "-f", manifest, "--cascade=foreground", kubeTimeout)
	k.Must("delete", "configmap", "other")
}

// shareNamespaces starts a pod whose init container leaves behind shared memory, a message queue and a process.
func (k *kube) shareNamespaces(name string, hostUsers bool) {
	k.Apply(fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: %s}
spec:
  hostUsers: %t
  shareProcessNamespace: true
  securityContext: {sysctls: [{name: kernel.shm_rmid_forced, value: "1"}]}
  initContainers:
  - {name: first, image: "busybox:latest", command: [sh, -c, "tail -f /dev/null & echo done > /dev/termination-log; touch /dev/shm/a /dev/mqueue/b"]}
  containers:
  - {name: app, image: "busybox:latest", command: [sleep, "1000"]}
`, name, hostUsers))
	k.Must("wait", "--for=condition=Ready", "pod/"+name, kubeTimeout)
	k.await(`^pause sleep /dev/shm/a /dev/mqueue/b\n$`, "exec", name, "-c", "app", "--", "sh", "-c",
		`echo $(ps -o comm | grep -xE 'pause|tail|sleep') /dev/shm/* /dev/mqueue/*`)
	k.expect(`^done\n$`, "get", "pod", name, "-o", "jsonpath={.status.initContainerStatuses[0].state.terminated.message}")
}
