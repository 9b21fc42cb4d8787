package kubeuser

import (
	"fmt"
)

// SecretPod is the manifest of a pod that uses a Secret.
const SecretPod = `
apiVersion: v1
kind: Pod
metadata: {name: app, labels: {app: web}}
spec:
  terminationGracePeriodSeconds: 0
  initContainers:
  - {name: init, image: "busybox:latest", envFrom: [{secretRef: {name: login}}], command: [sh, -c, 'test ${#PASSWORD} = 14']}
  containers:
  - name: app
    image: busybox:latest
    command: [sh, -c, 'httpd -f -h /etc; true', "$(URL)"]
    envFrom: [{secretRef: {name: login}}]
    env:
    - {name: KEY, valueFrom: {secretKeyRef: {name: login, key: PASSWORD}}}
    - {name: URL, value: "db://$(KEY)"}
    readinessProbe: {exec: {command: [sh, -c, 'test ${#KEY} = 14']}, periodSeconds: 1, timeoutSeconds: 30}
---
apiVersion: v1
kind: Pod
metadata: {name: typo}
spec:
  restartPolicy: Never
  containers:
  - {name: app, image: "busybox:latest", envFrom: [{secretRef: {name: login}}], command: ["/bin/app --password=$(PASSWORD)"]}
`

// Claim returns the manifest of a PersistentVolumeClaim with additional fields in its spec.
func Claim(name, fields string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s}, "+
		"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, %s}}", name, fields)
}

// ShareNamespaces starts a pod whose init container leaves behind shared memory, a message queue and a process.
func (k *User) ShareNamespaces(name string, hostUsers bool) {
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
	k.Must("wait", "--for=condition=Ready", "pod/"+name, Timeout)
	k.Await(`^pause sleep /dev/shm/a /dev/mqueue/b\n$`, "exec", name, "-c", "app", "--", "sh", "-c",
		`echo $(ps -o comm | grep -xE 'pause|tail|sleep') /dev/shm/* /dev/mqueue/*`)
	k.Expect(`^done\n$`, "get", "pod", name, "-o", "jsonpath={.status.initContainerStatuses[0].state.terminated.message}")
}
