package kubernetes

import (
	"strings"

	"github.com/muster/muster/integration/internal/kubeuser"
)

// liveFiles edits the sources of one pod's files, while its daemon and one of its containers restart.
func (k steps) liveFiles() {
	const manifest = "testdata/reloader.yaml"
	k.Must("apply", "-f", manifest)
	k.Must("rollout", "status", "deployment/reloader", kubeuser.Timeout)
	name := strings.TrimSpace(k.Must("get", "pods", "-l", "app=reloader", "-o", "name"))
	in := func(container, script string) []string {
		return []string{"exec", name, "-c", container, "--", "sh", "-c", script}
	}
	show := in("app", `echo $LEVEL $(cd /settings; grep -H . *) $(cd /extra; grep -H . *)`)
	k.Expect(`^one fixed:one level:one old:x\n$`, show...)
	k.Expect(`^[1-9]\d* \.\.data/level\n$`, in("app", `echo $CPUS $(readlink /settings/level)`)...)

	k.Fleet.Nodes[2].KillDaemon()
	k.Must("patch", "configmap", "settings", "-p", `{"data": {"level": "two", "old": null, "new": "y"}}`)
	k.Fleet.Nodes[2].Start()
	k.Await(`^one fixed:one level:two new:y\n$`, show...)
	k.Must("create", "secret", "generic", "late", "--from-literal=key=z")
	k.Must("label", name, "role=primary")
	k.Await(`^one fixed:one level:two new:y key:z role:primary\n$`, show...)

	k.Must(in("helper", `kill $(cat /dev/shm/pid)`)...)
	k.Await(`^had one\n$`, "get", name, "-o", "jsonpath={.status.containerStatuses[0].lastState.terminated.message}")
	k.Await(`^two fixed:two level:two `, show...)

	// The rollout to another ConfigMap is stuck. The old pod still follows the Secret, which both templates mount.
	k.Must("create", "configmap", "other", "--from-literal=level=three")
	k.Must("patch", "deployment", "reloader", "-p",
		`{"spec": {"template": {"spec": {"nodeName": "absent", "volumes": [{"name": "settings", "configMap": {"name": "other"}}]}}}}`)
	k.Must("delete", "secret", "late")
	k.Await(`^two fixed:two level:two new:y role:primary\n$`, show...)
	k.Must("delete", "-f", manifest, "--cascade=foreground", kubeuser.Timeout)
	k.Must("delete", "configmap", "other")
}
