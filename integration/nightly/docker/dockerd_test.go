package docker

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestNextToDockerd: containers, builds, Compose and services have a network on a host that runs dockerd, also after a
// restart of dockerd and after a reboot in which muster starts first. Docker's unpublished ports stay closed.
func TestNextToDockerd(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "iptables")
	rack := nodes.New(t, 1)
	node, client, f := rack.Nodes[0], rack.Clients[0], fleet.Of(rack, t)
	socket := filepath.Join(node.Dir, "dockerd.sock")
	docker := dockercli.New(t, socket)
	startDockerd := func() {
		peer.Dockerd(t, node, socket, `{"experimental": true, "ip6tables": true, "ipv6": true, "fixed-cidr-v6": "fd00:d0c::/64"}`)
		docker.Must(t, "version")
	}
	rules := func() string { return story.HostShell(t, &node.Namespace, "iptables -S; ip6tables -S") }
	awaitPorts := func() {
		t.Helper()
		for _, to := range []netip.AddrPort{netip.AddrPortFrom(node.Addr, 8002), netip.AddrPortFrom(node.Addr, 8003), netip.AddrPortFrom(node.Addr6, 8003)} {
			rack.Eventually("a response from "+to.String(), fleet.Converge, func() error {
				_, err := client.Get(fmt.Sprintf("http://%s/etc/hostname", to))
				return err
			})
		}
	}
	story.HostShell(t, &node.Namespace, "sysctl -w net.ipv4.ip_forward=0") // dockerd sets the policy when it enables forwarding
	startDockerd()
	if strings.Count(rules(), "-P FORWARD DROP") != 2 {
		t.Fatalf("dockerd has not set its policy:\n%s", rules())
	}
	rack.Start()
	archive := peer.Archive(t, pack.Busybox("busybox:latest"))
	f.LoadFile(archive)
	node.MustMuster("node", "doctor")

	listener, err := client.Listen(t.Context(), ":80")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() { _ = http.Serve(listener, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) }()
	const fetch = "timeout 20 wget -qO- http://"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"Dockerfile":   "FROM busybox\nRUN " + fetch + client.Addr.String() + " && true",
		"compose.yaml": "name: app\nservices:\n  web: {image: busybox, init: true, command: httpd -f}\n  cli: {image: busybox, init: true, depends_on: [web]}",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	node.MustMuster("build", "-t", "built", dir)
	node.MustMuster("compose", "-f", dir+"/compose.yaml", "run", "--rm", "cli", "sh", "-c", fetch+"web/etc/hostname")
	node.MustMuster("compose", "-f", dir+"/compose.yaml", "down")
	node.MustMuster("run", "-d", "--name", "web", "--init", "--restart", "always", "-p", "8002:80", "busybox", "httpd", "-f")
	node.MustMuster("swarm", "init", "--advertise-addr", node.Addr.String())
	node.MustMuster("service", "create", "--detach", "--name", "mesh", "--init", "-p", "8003:80", "busybox", "httpd", "-f")
	awaitPorts()

	docker.Must(t, "load", "-i", archive)
	docker.Must(t, "network", "create", "--subnet", "172.29.0.0/24", "theirs")
	docker.Must(t, "run", "-d", "--name", "theirs", "--network", "theirs", "-p", "8004:80", "busybox", "sh", "-c", "httpd -p 81; httpd -f")
	docker.Must(t, "exec", "theirs", "sh", "-c", fmt.Sprintf("%s%s:8002/etc/hostname", fetch, node.Addr))
	node.MustMuster("container", "exec", "web", "sh", "-ec", fmt.Sprintf("%s%s:8004/etc/hostname; ! timeout 1 wget -qO- http://172.29.0.2:81/etc/hostname", fetch, node.Addr))
	docker.Must(t, "rm", "-f", "theirs")

	old, err := node.Process("dockerd")
	if err != nil {
		t.Fatal(err)
	}
	_ = syscall.Kill(old.PID, syscall.SIGTERM)
	rack.Eventually("dockerd to restart", fleet.Converge, func() error {
		if syscall.Kill(old.PID, 0) == nil {
			return fmt.Errorf("process %d is running", old.PID)
		}
		return docker.Command(t.Context(), dockercli.Program(t), "version").Run()
	})
	awaitPorts()

	node.Kill()
	node.Start()
	story.HostShell(t, &client.Namespace, "ip neigh flush all") // the node has a new MAC address
	awaitPorts()
	startDockerd()
	awaitPorts()

	node.MustMuster("rm", "-f", "web")
	node.MustMuster("swarm", "leave", "--force")
	node.Stop()
	if strings.Contains(rules(), "MUSTER") {
		t.Errorf("rules remain:\n%s", rules())
	}
}
