package access

import (
	"encoding/base64"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// TestKubeAccess checks that Secrets stay off the disk, and that an allow list outlives its backend.
func TestKubeAccess(t *testing.T) {
	t.Parallel()
	const secret = "only-in-memory"
	c := fleet.Start(t, 1, 1, kubectl.Flag)
	n := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"), n)
	client := kubectl.New(t, n)
	client.Must("create", "secret", "generic", "login", "--from-literal=PASSWORD="+secret)
	client.Apply(kubeuser.SecretPod)
	client.Must("wait", "--for=condition=Ready", "pod/app", kubeuser.Timeout)

	t.Run("secret variables", func(t *testing.T) {
		k := &kubeuser.User{Client: kubectl.New(t, n), T: t, Fleet: c}
		const show = `echo $PASSWORD $KEY $URL; cat /proc/1/cmdline /proc/1/environ`
		want := strings.ReplaceAll(`^@ @ db://@\n.*true\x00db://@\x00.*KEY=@\x00`, "@", secret)
		k.Expect(want, "exec", "app", "--", "sh", "-c", show)
		k.Await(`typo.*exec: .*no such file`, "get", "events")
		if events := k.Must("get", "events"); strings.Contains(events, secret) {
			t.Errorf("an error quotes the secret:\n%s", events)
		}
		n.KillDaemon()
		n.KillContainerd()
		n.Start()
		k.Await(want, "exec", "app", "--", "sh", "-c", show)
		k.Await(`app +1/1 +Running +0 `, "get", "pods")
		for _, path := range []string{n.StateDir(), n.LogFile(), filepath.Join(n.RunDir(), "containerd"), filepath.Join(n.RunDir(), "runc")} {
			story.ExpectNoFileContains(t, path, secret)
			story.ExpectNoFileContains(t, path, base64.StdEncoding.EncodeToString([]byte(secret)))
		}
	})
	t.Run("allow list without a backend", func(t *testing.T) {
		k := kubectl.New(t, n)
		awaitResponse := func(want string) {
			t.Helper()
			c.Eventually("the response", fleet.Converge, func() error {
				if got := fmt.Sprint(c.Clients[0].Get("http://" + n.Addr.String() + "/hosts")); !strings.Contains(got, want) {
					return fmt.Errorf("got %s, want %s", got, want)
				}
				return nil
			})
		}
		k.Must("expose", "pod", "app", "--port=80")
		k.Must("create", "ingress", "open", "--rule=/*=app:80")
		awaitResponse("localhost")
		k.Must("create", "ingress", "closed", "--rule=/hosts*=late:80", "--annotation=muster.ingress.kubernetes.io/allow=203.0.113.7")
		for _, step := range [][2]string{{"get ingress closed", "0"}, {"expose pod app --port=80 --name=late", "1"}, {"delete service late", "0"}} {
			k.Must(strings.Fields(step[0])...)
			if got := n.MustMuster("route", "ls", "--format", "{{.Path}} {{.Service}} {{.Backends}}"); !strings.Contains(got, "/hosts default/late "+step[1]) {
				t.Fatalf("routes after %s:\n%s", step[0], got)
			}
			awaitResponse("403")
		}
		k.Must("delete", "ingress", "closed")
		awaitResponse("localhost")
	})
}
