package services

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/terminal"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// restartingPod serves a page from its emptyDir. Each start of a container adds its initial to the page. The server also
// adds "dirty" if it finds the root file system of an earlier process.
const restartingPod = `
{apiVersion: v1, kind: Secret, metadata: {name: app}, stringData: {LETTER: a}}
---
{apiVersion: v1, kind: Service, metadata: {name: app}, spec: {type: NodePort, selector: {app: app}, ports: [{port: 81, nodePort: 30081}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      nodeSelector: {kubernetes.io/hostname: node2}
      terminationGracePeriodSeconds: 0
      volumes: [{name: d, emptyDir: {}}]
      initContainers:
      - {name: init, image: "busybox:latest", volumeMounts: [{name: d, mountPath: /d}], command: [sh, -c, 'printf i >>/d/index.html']}
      containers:
      - name: app
        image: busybox:latest
        envFrom: [{secretRef: {name: app}}]
        volumeMounts: [{name: d, mountPath: /d}]
        command: [sh, -c, 'cd /d; (mkdir /once || printf dirty; printf $LETTER) >>index.html; cat index.html; echo; exec httpd -f -p 81']
      - {name: second, image: "busybox:latest", command: [sleep, "4000000"]}
`

// TestNodeRestartsContainers kills containers in situations in which the managers could not replace them.
func TestNodeRestartsContainers(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1, kubectl.Flag)
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"), manager)
	k := &kubeuser.User{Client: kubectl.New(t, manager), T: t, Fleet: c}
	serves := func(port int, want string) {
		t.Helper()
		nodes.Eventually(t, "the page "+want, fleet.Converge, func() error {
			got, err := c.Clients[0].Get(fmt.Sprintf("http://%s:%d/", worker.Addr, port))
			if err == nil && got != want {
				return fmt.Errorf("got %q", got)
			}
			return err
		})
	}
	kill := func(command string) {
		t.Helper()
		for _, pid := range c.PIDs(command)[worker.Name] {
			_ = unix.Kill(pid, unix.SIGKILL) // a child that served a request may be gone
		}
	}
	k.Apply(restartingPod)
	manager.MustMuster("service", "create", "--name", "web", "--constraint", "node.hostname==node2", "--publish", "8082:82", "--restart-delay", "0s",
		"--mount", "type=volume,target=/d", "busybox:latest", "sh", "-c", "cd /d; printf w >>index.html; exec httpd -f -p 82")
	k.Must("rollout", "status", "deployment/app", kubeuser.Timeout)
	name := k.Must("get", "pods", "-o", "jsonpath={.items[0].metadata.name}")
	address := k.Must("get", "pod", name, "-o", "jsonpath={.status.podIP}")
	restarts := func(want string) {
		t.Helper()
		k.Await("^"+address+" true true "+want+"$", "get", "pod", name, "-o",
			"jsonpath={.status.podIP} {.status.containerStatuses[*].ready} {.status.containerStatuses[*].restartCount}")
	}

	t.Log("on a cordoned node")
	k.Must("cordon", worker.Name)
	service := strings.TrimSpace(manager.MustMuster("stack", "services", "--quiet", "default"))
	follower := terminal.Open(t, manager, "service", "logs", "--follow", "--raw", service)
	follower.Expect("ia")
	oneProcess := k.Console("kubectl", "logs", "--follow", name, "-c", "app")
	oneProcess.Expect("ia")
	serves(30081, "ia")
	kill("httpd -f -p 81")
	serves(30081, "iaa")
	follower.Expect("iaa")
	oneProcess.Exits(0)
	restarts("1 0")
	k.Expect(`^iaa\n$`, "logs", name, "-c", "app")
	k.Expect(`^ia\n$`, "logs", name, "-c", "app", "--previous")
	k.Must("uncordon", worker.Name)

	t.Log("during a stuck rollout, together with containerd")
	k.Must("patch", "deployment/app", "-p", `{"spec":{"template":{"spec":{"containers":[{"name":"app","image":"absent:1","imagePullPolicy":"Never"}]}}}}`)
	k.Await(`ErrImage|ImagePullBackOff`, "get", "pods")
	worker.KillContainerd()
	kill("sleep 4000000")
	restarts("1 1")

	t.Log("without a manager")
	serves(30081, "iaa") // only a manager can return the pod to the worker's mesh
	serves(8082, "w")
	manager.Stop()
	kill("httpd -f -p 8")
	serves(30081, "iaaa")
	serves(8082, "ww")
	manager.Start()
	restarts("2 1")

	t.Log("after a power failure")
	worker.Kill()
	k.Await(`NotReady`, "get", "node", worker.Name)
	worker.Start()
	serves(30081, "iaaaia")
	restarts("3 2")
	k.Await(`^iaaaia$`, "exec", name, "-c", "app", "--", "wget", "-qO-", "http://app:81/")

	t.Log("after a reboot")
	worker.Shutdown()
	worker.Start()
	serves(30081, "iaaaiaia")
	restarts("4 3")
}
