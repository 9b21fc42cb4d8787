package docker

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const sharedNetworkStack = `services:
  app: {image: "busybox:latest", command: [sleep, "100000"], init: true, networks: [proxy]}
  db: {image: "busybox:latest", command: [sleep, "100000"], init: true, networks: [proxy], ports: [%q]}
networks: {proxy: {external: true}}
`

// TestNameAndPortConflicts deploys two stacks with the same short names into one network,
// and publishes ports on which a process of the node listens.
func TestNameAndPortConflicts(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1)
	node := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	var udp net.PacketConn
	if err := node.Do(func() (err error) { udp, err = net.ListenPacket("udp", ":5353"); return err }); err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	tcp, err := node.Listen(t.Context(), "127.0.0.1:5432")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	name := strings.TrimSpace(node.MustMuster("node", "inspect", "--format", "{{.Description.Hostname}}", "self"))
	warns := func(port string, args ...string) error {
		r := node.Muster(args...)
		if out := r.Stdout + r.Stderr; !strings.Contains(out, port) || !strings.Contains(out, name) || !strings.Contains(out, "a process") {
			return fmt.Errorf("%v does not report %s on %s:\n%s", args, port, name, out)
		}
		return nil
	}
	deploy := func(stack, port string) []string {
		file := filepath.Join(t.TempDir(), "compose.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, sharedNetworkStack, port), 0o644); err != nil {
			t.Fatal(err)
		}
		return []string{"stack", "deploy", "-d", "-c", file, stack}
	}
	node.MustMuster("network", "create", "proxy")
	if r := node.Muster(deploy("prod", "8080:80")...); r.Exit != 0 || strings.Contains(r.Stderr, "a process") {
		t.Fatalf("deploy on a free port: %+v, want success without a conflict warning", r)
	}
	for port, args := range map[string][]string{
		"5353/udp": deploy("stage", "5353:53/udp"),
		"5432/tcp": {"service", "create", "-d", "--init", "--name", "pg", "-p", "mode=host,published=5432,target=80", "busybox:latest", "sleep", "100000"},
	} {
		if err := warns(port, args...); err != nil {
			t.Error(err)
		}
	}
	for service, port := range map[string]string{"stage_db": "5353/udp", "pg": "5432/tcp"} {
		for _, verb := range []string{"ps", "why"} {
			c.Eventually("the warning of service "+verb, 30*time.Second, func() error { return warns(port, "service", verb, service) })
		}
	}
	if out := node.Muster("node", "doctor").Stdout; !strings.Contains(out, "5353/udp, 5432/tcp") {
		t.Errorf("node doctor does not report both ports:\n%s", out)
	}
	if r := node.Muster("service", "ps", "prod_db"); r.Stderr != "" {
		t.Errorf("unexpected warning for a service without a conflict: %s", r.Stderr)
	}

	c.Eventually("the short name to resolve only within the client's stack", 30*time.Second, func() error {
		clients := c.Running(node, "stage_app")
		if len(clients) == 0 || len(c.Running(node, "prod_db")) == 0 || len(c.Running(node, "stage_db")) == 0 {
			return errors.New("not all tasks are running")
		}
		for _, form := range []string{"%s", "tasks.%s", "%s.1"} {
			want, _ := story.LookUp(node, clients[0].ID, fmt.Sprintf(form, "stage_db"))
			if got, err := story.LookUp(node, clients[0].ID, fmt.Sprintf(form, "db")); err != nil || got != want || !strings.Contains(got, ".") {
				return fmt.Errorf("%s of db is %q, want %q: %w", form, got, want, err)
			}
		}
		return nil
	})
}
