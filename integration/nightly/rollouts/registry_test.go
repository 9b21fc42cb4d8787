package rollouts

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestRegistry pulls from a registry that requires a login. If the image name refers to this registry, the pull uses
// the client's login. If this registry is a mirror of the registry in the image name, the pull uses the login that is
// configured on the nodes. The client's login for the mirrored registry must not be sent to a mirror.
func TestRegistry(t *testing.T) {
	t.Parallel()
	certs := t.TempDir()
	c := fleet.Start(t, 2, 1, "--registry-dir", certs)
	first, host := c.Nodes[0], c.Clients[0]
	at := host.Addr.String() + ":5000"
	localregistry.Serve(t, host, at)
	localregistry.Push(t, host, localregistry.Packed(t, pack.Nginx("nginx:latest")), at+"/team/nginx:latest")
	localregistry.ConfigureHost(t, certs, at, at, "")
	localregistry.ConfigureHost(t, certs, "mirrored.example", at, "")
	logins := t.TempDir()
	localregistry.Login(t, logins, at, "mirrored.example")

	for _, image := range []string{at + "/team/nginx:latest", "mirrored.example/team/nginx:latest"} {
		t.Run(image, func(t *testing.T) {
			create := []string{"service", "create", "-q", "--replicas", "2", "--name", "web", "-p", "8111:80", image}
			story.ExpectRejected(t, first, create, image, "--with-registry-auth")
			if strings.HasPrefix(image, "mirrored") {
				story.ExpectRejected(t, first, slices.Insert(slices.Clone(create), 2, "--with-registry-auth"), image)
				localregistry.ConfigureHost(t, certs, "mirrored.example", at, "[host.\"http://"+at+"\".header]\n  authorization = \"Basic "+localregistry.Auth()+"\"\n")
			}
			cmd := first.MusterCommand(t.Context(), append([]string{"service", "create", "--with-registry-auth"}, create[2:]...)...)
			cmd.Env = append(cmd.Env, "DOCKER_CONFIG="+logins)
			if res, err := first.Run(cmd); err != nil || res.Exit != 0 {
				t.Fatalf("service create: %v, exit %d: %s", err, res.Exit, res.Stderr)
			}
			for _, n := range c.Nodes {
				if responses, err := fleet.Ask(&host.Namespace, fmt.Sprintf("http://%s:8111/whoami", n.Addr), 6); err != nil || fleet.Replicas(responses) != 2 {
					t.Errorf("through %s: %v, %v", n.Name, responses, err)
				}
			}
			if out := first.MustMuster("service", "inspect", "web"); strings.Contains(out, "ss word") || strings.Contains(out, localregistry.Auth()) {
				t.Errorf("service inspect exposes the registry credentials:\n%s", out)
			}
			first.MustMuster("service", "rm", "web")
			for _, n := range c.Nodes {
				c.Eventually("the image to be removed from "+n.Name, fleet.Converge, func() error {
					if res := n.Muster("image", "rm", image); res.Exit != 0 && !strings.Contains(res.Stderr, "not on this node") {
						return fmt.Errorf("image rm: %s", res.Stderr)
					}
					return nil
				})
			}
		})
	}
}

// TestRolloutPrefetchesImages holds a rollout at its first slot, and expects the new image on all nodes. One image
// requires a login, and the other is in no registry.
func TestRolloutPrefetchesImages(t *testing.T) {
	t.Parallel()
	certs, logins := t.TempDir(), t.TempDir()
	c := fleet.Start(t, 4, 1, "--registry-dir", certs)
	first, host := c.Nodes[0], c.Clients[0]
	at := host.Addr.String() + ":5000"
	localregistry.Serve(t, host, at)
	localregistry.Push(t, host, localregistry.Packed(t, pack.Nginx("nginx:latest")), at+"/team/nginx:latest")
	localregistry.ConfigureHost(t, certs, at, at, "")
	localregistry.Login(t, logins, at)
	c.Load(pack.Busybox("busybox:latest"))
	story.LoadSlowServer(t, c, first)
	first.MustMuster("service", "create", "-q", "--name", "web", "--mode", "global", "--update-monitor", "0s", "--update-delay", "1h",
		"--update-failure-action", "continue", "--stop-grace-period", "0s", "busybox:latest", "sleep", "1000000")
	for _, image := range []string{at + "/team/nginx", "slow"} {
		cmd := first.MusterCommand(t.Context(), "service", "update", "-d", "--with-registry-auth", "--image", image, "web")
		cmd.Env = append(cmd.Env, "DOCKER_CONFIG="+logins)
		if res, err := first.Run(cmd); err != nil || res.Exit != 0 {
			t.Fatalf("service update: %v, exit %d: %s", err, res.Exit, res.Stderr)
		}
		for _, n := range c.Nodes {
			c.Eventually(image+" on "+n.Name, fleet.Converge, func() error {
				if list := n.MustMuster("image", "ls"); !strings.Contains(list, image) {
					return fmt.Errorf("the images are:\n%s", list)
				}
				return nil
			})
		}
	}
}
