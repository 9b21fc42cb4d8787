package kubernetes

import (
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// TestHelmHookWritesSecret runs a chart whose hook replaces a Secret that a privileged Deployment mounts.
func TestHelmHookWritesSecret(t *testing.T) {
	c := fleet.Start(t, 1, 1, kubectl.Flag)
	n := c.Nodes[0]
	image := pack.Busybox("busybox:libc")
	image.Packages = append(image.Packages, "libc6") // kubectl needs the dynamic loader
	c.Load(image, n)
	admin := &kubeuser.User{Client: kubectl.New(t, n), T: t, Fleet: c}
	deploy := func() (string, error) {
		out, err := admin.Command(t.Context(), "helm", "upgrade", "--install", "demo", "testdata/hook", "--wait", kubeuser.Timeout,
			"--set-string=tools="+needs.Cached(t, "kube-clients/bin")).CombinedOutput()
		return string(out), err
	}
	const setting = "muster.kubernetes.io/trust-bindings=true"
	canWrite := strings.Fields("auth can-i patch secret/gen --as system:serviceaccount:default:hook")

	if out, err := deploy(); err != nil || !strings.Contains(out, "cannot write secrets/gen") || !strings.Contains(out, setting) {
		t.Fatalf("the install must succeed with a warning: %v\n%s", err, out)
	}
	admin.Await("^no - .*"+setting, canWrite...)
	if out, err := deploy(); err == nil {
		t.Fatalf("the upgrade succeeded without the setting:\n%s", out)
	}
	admin.Expect(setting, "logs", "job/hook")

	admin.Must("annotate", "namespace", "default", setting)
	admin.Expect("^yes", canWrite...)
	if out, err := deploy(); err != nil || strings.Contains(out, "cannot write") {
		t.Fatalf("the upgrade must succeed without a warning: %v\n%s", err, out)
	}
	admin.Await("^revision-3$", "exec", "deployment/app", "--", "cat", "/gen/value")

	t.Log("a deployer can restart the Deployment, and nothing more")
	n.MustMuster("user", "create", "--role", "deployer,stack=default", "ci")
	ci := kubectl.New(t, n, "--user", "ci")
	ci.Must("rollout", "restart", "deployment/app")
	ci.Must("rollout", "status", "deployment/app", kubeuser.Timeout)
	story.FailsWith(t, ci.Run("", "set", "env", "deployment/app", "A=b"), "a bind mount")
	story.FailsWith(t, ci.Run("", "delete", "rolebinding", "hook"), "needs the role admin")
	story.FailsWith(t, ci.Run("", "create", "token", "hook"), "muster kube config --user")
}
