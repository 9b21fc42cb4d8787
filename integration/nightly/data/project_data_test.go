package data

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const projectFile = `name: p
services:
  app:
    image: probe:1
    user: "1000:"
    init: true
    command: busybox sleep 1000
    ulimits: {nofile: 2147483647}
    volumes: ["./data:/srv", "./imported:/imported", "./app.db:/app.db", "./optional:/optional:ro"]
  published:
    image: probe:1
    user: "1000"
    init: true
    command: busybox sleep 1000
    volumes: ["/path/to/config:/config", "/path/to/media:/media:ro", "/run/absent:/absent:ro", "/etc/passwd:/host-users:ro"]
  db:
    image: probe:1
    user: "999"
    init: true
    command: busybox sleep 1000
    volumes: ["./data/db/main:/db", "./data/app.conf:/app.conf", ".:/src:ro"]
  proxy:
    image: probe:1
    init: true
    command: [sh, -ec, "busybox chown -R 33 /etc/conf.d; busybox cp /etc/conf.d/site.template /etc/conf.d/site.conf; busybox sleep 1000"]
    healthcheck: {test: [CMD, busybox, test, -e, /etc/conf.d/site.conf], interval: 1s}
    volumes: ["./volumes/conf.d:/etc/conf.d", "./one.conf:/one.conf"]
  reader:
    image: probe:1
    volumes: ["./data:/data:ro"]
    deploy: {replicas: 0}
`

// TestProjectDataBehavesLikeABindMount checks what only a real container shows: owners, modes and nested mounts.
func TestProjectDataBehavesLikeABindMount(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1)
	manager, dir := c.Nodes[0], t.TempDir()
	image := pack.Busybox("probe:1")
	image.Files = append(image.Files, pack.File{Path: "/srv/from-image", Content: "x"})
	c.Load(image)
	write := func(name, content string) string {
		at := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(at), 0o755), os.WriteFile(at, []byte(content), 0o640)); err != nil {
			t.Fatal(err)
		}
		return at
	}
	expect := func(service, script, want string) {
		t.Helper()
		if got := manager.MustMuster("stack", "exec", "--stack", "p", service, "sh", "-ec", script); strings.Join(strings.Fields(got), " ") != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
	write("data/app.conf", "one")
	write("volumes/conf.d/site.template", "one")
	write("one.conf", "one")
	if err := os.Chown(write("imported/rows.db", "rows"), 1000, 1001); err != nil {
		t.Fatal(err)
	}
	deploy := []string{"stack", "deploy", "--quiet", "--timeout", "3m", "-c", write("compose.yaml", projectFile)}
	manager.MustMuster(append(deploy, "--import-data")...)

	expect("db", "busybox chmod 750 /db; echo table >/db/t; busybox chmod 755 /db; busybox cat /app.conf", "one")
	expect("app", "echo a >/srv/a; echo b >/app.db; busybox ls /srv; busybox ls /optional; busybox cat /srv/db/main/t /srv/app.conf", "a app.conf db table one")
	expect("app", "busybox stat -c %u:%g:%a /imported/rows.db; busybox stat -c %u /srv /srv/db/main", "1000:1001:640 1000 999")
	expect("published", "echo c >/config/c; busybox ls /media; test ! -e /absent; busybox grep -c ^root: /host-users", "1")

	expect("proxy", "! (echo more >>/one.conf) 2>/dev/null && busybox cat /etc/conf.d/site.conf", "one")

	write("data/app.conf", "two")
	write("volumes/conf.d/site.template", "two")
	manager.MustMuster(deploy...)
	expect("proxy", "busybox cat /one.conf; echo; busybox cat /etc/conf.d/site.conf", "one two")
	expect("app", "busybox cat /srv/a /app.db /srv/app.conf", "a b two")
	manager.MustMuster("service", "update", "--force", "--quiet", "p_published")
	expect("published", "busybox cat /config/c", "c")
	expect("db", "busybox cat /db/t /src/data/a /src/app.db", "table a b")
	if got := manager.MustMuster("stack", "run", "--stack", "p", "--rm", "reader", "busybox", "cat", "/data/a"); strings.TrimSpace(got) != "a" {
		t.Errorf("a one-off task read %q", got)
	}
}
