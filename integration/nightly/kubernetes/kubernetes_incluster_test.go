package kubernetes

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// TestKubernetesFromPods runs a client-go program on a worker, and on the host network of a manager without the API.
func TestKubernetesFromPods(t *testing.T) {
	t.Parallel()
	const program = "tools/controller/controller"
	image, err := pack.Executable(pack.DefaultCache(), "controller:1", filepath.Join(needs.Runtime(t, program), program))
	if err != nil {
		t.Fatal(err)
	}
	c := fleet.Start(t, 4, 3)
	c.LoadFile(image, c.Nodes[2:]...)
	c.Load(pack.Busybox("busybox:latest"), c.Nodes[3])
	k := controllerUser{&kubeuser.User{T: t, Fleet: c}}
	k.serveFrom(c.Nodes[1], "127.0.0.1:6443")
	k.Must("apply", "-f", "testdata/controller.yaml")

	t.Log("the program lists, watches and leads, and is denied what its Role lacks")
	k.runController("first", "nodeName: node4")
	k.Await(`leading`, "logs", "first")
	k.Await(`(?s)secrets: Forbidden.*system:serviceaccount:default:controller.*LISTED first`, "logs", "first")
	k.runController("second", "nodeName: node3, hostNetwork: true")
	k.Await(`leader: first`, "logs", "second")
	k.Await(`(ADDED|MODIFIED) second`, "logs", "first")
	k.tokenLifetime()

	t.Log("the pods move to another manager, whose certificate covers its address and the Service")
	k.serveFrom(c.Nodes[0], ":6443")
	for _, name := range []string{c.Nodes[0].Addr.String(), "kubernetes.default.svc"} {
		k.Await(`kube-system`, "get", "namespaces", "--tls-server-name", name)
	}
	c.Nodes[1].Kill()
	k.Await(`created|exists`, "run", "later", "--image=busybox:latest", `--overrides={"spec":{"nodeSelector":{"no":"node"}}}`)
	k.Await(`(ADDED|LISTED) later`, "logs", "first")

	t.Log("an open watch ends with its account")
	k.Must("delete", "serviceaccount", "controller")
	k.Await(`pods: Unauthorized`, "logs", "first")
}

// controllerUser runs the program of testdata/controller in pods.
type controllerUser struct{ *kubeuser.User }

// serveFrom enables the API on a manager, and points the client to it.
func (k controllerUser) serveFrom(manager *nodes.Node, addr string) {
	manager.Restart("--kube-addr=" + addr)
	const server = "--server=https://127.0.0.1:6443"
	nodes.Eventually(k.T, "the restarted manager", fleet.Converge, func() error {
		if r := manager.Muster("kube", "config", server); r.Exit != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	})
	k.Client = kubectl.New(k.T, manager, server)
}

func (k controllerUser) runController(name, fields string) {
	k.Apply(fmt.Sprintf(`
apiVersion: v1
kind: Pod
metadata: {name: %s}
spec: {serviceAccountName: controller, containers: [{name: a, image: "controller:1", args: [%[1]s]}], %s}`, name, fields))
}

// tokenLifetime follows the variables, names and tokens of the pod "shell" through a CA rotation, until it is deleted.
func (k controllerUser) tokenLifetime() {
	const dir = "/var/run/secrets/kubernetes.io/serviceaccount/"
	shell := func(script string) []string { return []string{"exec", "shell", "--", "sh", "-c", script} }
	k.Await(`^db:5432 127.0.0.12:443 default\n`, shell("echo $DB $KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT $(cat "+dir+"namespace)")...)
	k.Expect(`127\.0\.0\.12`, shell("nslookup kubernetes.default.svc.cluster.local kube-dns.kube-system.svc.cluster.local")...)
	token, forVault := k.Must(shell("cat "+dir+"token")...), k.Must(shell("cat /vault/token")...)
	k.Await(`its audience is "vault"`, "get", "--raw", "/api", "--token", forVault)
	review := fmt.Sprintf("apiVersion: authentication.k8s.io/v1\nkind: TokenReview\nspec: {token: %s, audiences: [vault]}", forVault)
	if got, want := k.Pipe(review, "create", "-f", "-", "-o", "jsonpath={.status.user.uid}"), k.Must("get", "sa", "default", "-o", "jsonpath={.metadata.uid}"); got != want {
		k.T.Errorf("the token belongs to the account with the UID %q, want %q", got, want)
	}

	k.Fleet.Nodes[0].MustMuster("swarm", "ca", "--rotate")
	root := regexp.QuoteMeta(strings.TrimSpace(k.Fleet.Nodes[0].MustMuster("swarm", "ca")))
	k.Await(`^(`+root+`\n){2}$`, shell("cat /vault/ca.crt "+dir+"ca.crt")...)
	var renewed string
	nodes.Eventually(k.T, "a new token", fleet.Converge, func() error {
		r := k.Run("", shell("cat "+dir+"token")...)
		if renewed = r.Stdout; r.Exit != 0 || renewed == token {
			return fmt.Errorf("the token was not replaced: %s", r.Stderr)
		}
		return nil
	})
	k.Await(`system:serviceaccount:default:default`, "auth", "whoami", "--token", renewed)
	k.Must("delete", "pod", "shell")
	k.Await(`pod shell has ended`, "get", "--raw", "/api", "--token", renewed)
}
