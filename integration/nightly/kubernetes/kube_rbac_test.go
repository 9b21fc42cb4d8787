package kubernetes

import (
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

const bindingChart = "testdata/binding"

// TestKubeRights uses a pod's token with kubectl, and keeps it from a user who has fewer rights.
func TestKubeRights(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1, kubectl.Flag)
	n := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"), n)
	n.MustMuster("user", "create", "--role", "deployer,stack=default", "ci")
	admin, ci := &kubeuser.User{Client: kubectl.New(t, n), T: t, Fleet: c}, kubectl.New(t, n, "--user", "ci")
	ci.Must("create", "configmap", "settings")
	const manifest = `
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  terminationGracePeriodSeconds: 600
  containers:
  - name: app
    image: busybox:latest
    command: [sh, -c, "trap '' TERM; echo started; sleep 999"]
    volumeMounts: [{name: settings, mountPath: /settings}]
  volumes: [{name: settings, configMap: {name: settings}}]
`
	ci.Apply(strings.Replace(manifest, "600", "1", 1))
	bindView := []string{"create", "clusterrolebinding", "view", "--clusterrole=view", "--serviceaccount=default:default"}
	story.FailsWith(t, admin.Run("", bindView...), "pods/app in namespace default was written by a user who does not hold")
	admin.Must("delete", "pod", "app")
	admin.Apply(manifest)
	ci.Must("wait", "--for=condition=Ready", "pod/app", kubeuser.Timeout)
	token := "--token=" + strings.TrimSpace(ci.Must("exec", "app", "--", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/token"))
	story.FailsWith(t, admin.Run("", token, "logs", "app"), `"system:serviceaccount:default:default" cannot get resource "pods"`)

	ci.Must("create", "rolebinding", "edit", "--clusterrole=edit", "--serviceaccount=default:default")
	admin.Await("started", token, "logs", "app")
	admin.Expect("^hello", token, "exec", "app", "--", "echo", "hello")
	admin.Expect("patched", token, "patch", "configmap", "settings", "-p", `{"data":{"A":"1"}}`)
	story.FailsWith(t, admin.Run("", token, "run", "root", "--image=busybox:latest", "--privileged"), "needs a trusted binding")

	admin.Must(bindView...)
	for _, line := range []string{"exec app -- true", "run other --image=busybox:latest", `patch configmap settings -p {"data":{"A":"2"}}`} {
		story.FailsWith(t, ci.Run("", strings.Fields(line)...), "rights that the user does not hold")
	}

	t.Log("a deleted workload's pod keeps its rights and its protection until it stops")
	n.MustMuster("user", "create", "--role", "deployer", "ops")
	ops := kubectl.New(t, n, "--user", "ops")
	admin.Must("create", "clusterrolebinding", "all", "--clusterrole=cluster-admin", "--serviceaccount=default:default")
	ops.Must("delete", "pod", "app", "--wait=false")
	admin.Expect("Terminating", token, "get", "pods")
	story.FailsWith(t, ops.Run("", "exec", "app", "--", "true"), "rights that the user does not hold")
	admin.Must("delete", "clusterrolebinding", "all", "view")
	if r := admin.Run("", bindView...); !strings.Contains(r.Stderr, "gains these rights") {
		t.Errorf("no warning about the terminating pod: %+v", r)
	}
}

// TestUpgradeNeedsBindingsAppliedAgain stores bindings with release 0.3.0, which did not check their authors.
func TestUpgradeNeedsBindingsAppliedAgain(t *testing.T) {
	bin := t.TempDir()
	install := func(from string) {
		story.MustRunAtRepoRoot(t, `install "$1"/{muster,containerd,runc}* "$2"`, from, bin)
	}
	install(releases.Programs(t, "eb4b120e"))
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 1, Bin: bin, Flags: []string{kubectl.Flag}}), t, 1)
	k := &kubeuser.User{Client: kubectl.New(t, c.Nodes[0]), T: t, Fleet: c}
	commands := map[string]string{
		"client":      "kubectl apply -f " + bindingChart + "/templates",
		"server":      "kubectl apply --server-side -f " + bindingChart + "/templates",
		"helm":        "helm upgrade --install app " + bindingChart,
		"helm-client": "helm upgrade --install --server-side=false app " + bindingChart,
	}
	apply := func(namespace string) {
		args := append(strings.Fields(commands[namespace]), "-n", namespace)
		if out, err := k.Command(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", args, err, out)
		}
	}
	for namespace := range commands {
		k.Must("create", "namespace", namespace)
		apply(namespace)
	}
	install(needs.Runtime(t, "muster"))
	c.Nodes[0].MustMuster("swarm", "upgrade", "--monitor", "0s")
	c.Nodes[0].MustMuster("swarm", "upgrade", "--finalize")
	for namespace := range commands {
		k.Await("muster:inactive", "get", "rolebindings", "-o", "wide", "-n", namespace)
		canList := []string{"auth", "can-i", "list", "pods", "-n", namespace, "--as", "system:serviceaccount:" + namespace + ":default"}
		if r := k.Run("", canList...); r.Stdout != "no\n" {
			t.Errorf("the stored binding in %s: %+v", namespace, r)
		}
		apply(namespace)
		k.Expect("^yes", canList...)
	}
}
