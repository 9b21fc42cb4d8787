package smoke

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/internal/terminal"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// tutorial is a compose file that was written for one machine.
const tutorial = `version: "3"
services:
  reverse_proxy:
    image: nginx:latest
    ports: ["80:80"]
    volumes: ["./nginx_config:/etc/nginx/conf.d"]
    networks: [app_network]
  web_server:
    build: {context: ./web, dockerfile: Dockerfile}
    ports: ["8080:80"]
    networks: [app_network]
  api_server:
    build: {context: ./api, dockerfile: Dockerfile}
    ports: ["5000:5000"]
    networks: [app_network]
networks:
  app_network:
    driver: bridge
`

// quickRollouts is a compose file that shortens each rollout's monitor period.
const quickRollouts = `services:
  reverse_proxy:
    deploy: {update_config: {monitor: 1ms}}
`

const proxyConf = `server {
  location / { proxy_pass http://web_server/; }
  location /api/ { proxy_pass http://api_server:5000/; }
  location = /edition { return 200 %s; }
}`

// confined is a compose file for a non-root user in a user namespace. It mounts a single file and a
// directory. Inside that directory, it also mounts a volume and a file.
const confined = `services:
  probe:
    image: nginx:latest
    userns_mode: auto
    user: "1000"
    command: /probe.sh
    volumes: ["./probe.sh:/probe.sh", "./nginx_config:/conf", "/conf/var/cache", "./probe.sh:/conf/probe.sh"]
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
`

const probeScript = `#!/bin/sh -ex
test "$(stat -c %u:%a /conf/default.conf)" = 0:444
busybox grep ' /conf tmpfs ro,' /proc/mounts
cat /conf/default.conf
busybox grep ' /conf/var/cache [^ ]* rw,' /proc/mounts
busybox cmp /probe.sh /conf/probe.sh
`

// missingSource is a compose file that insists on a host directory that does not exist.
const missingSource = `services:
  probe:
    image: nginx:latest
    command: busybox touch /data/written
    volumes: ["%s:/data"]
    deploy: {mode: replicated-job, restart_policy: {delay: 10ms}}
x-muster: {host: ["%[1]s"]}
`

// stockNginx takes its servers from /etc/nginx/conf.d, as the official image does.
func stockNginx() pack.Image {
	image := pack.Nginx("nginx:latest")
	for i, f := range image.Files {
		if head, _, ok := strings.Cut(f.Content, "  server {"); ok {
			image.Files[i].Content = head + "  include /etc/nginx/conf.d/*.conf;\n}\n"
		}
	}
	return image
}

// onePage returns an image that serves text on a port.
func onePage(name, port, text string) pack.Image {
	image := pack.Busybox(name)
	image.Files = append(image.Files, pack.File{Path: "/index.html", Content: text})
	image.Config.Cmd, image.Config.StopSignal = []string{"httpd", "-f", "-p", port, "-h", "/"}, "SIGKILL"
	return image
}

// TestSmokeStack deploys an unmodified compose file, changes the directory mounted into nginx, rolls
// back without the files, and removes the stack.
func TestSmokeStack(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	manager, dir := c.Nodes[0], t.TempDir()
	write := func(name, content string) string {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	serves := func(edition string) {
		t.Helper()
		for _, n := range c.Nodes {
			for at, want := range map[string]string{"80/": "web", "80/api/": "api", "80/edition": edition, "8080/": "web", "5000/": "api"} {
				c.Eventually("the page at "+at, fleet.Converge, func() error {
					if got, err := c.Clients[0].Get(fmt.Sprintf("http://%s:%s", n.Addr, at)); got != want {
						return errors.Join(err, fmt.Errorf("%s returned %q, want %q", n.Name, got, want))
					}
					return nil
				})
			}
		}
	}
	c.Load(stockNginx())
	c.Load(onePage("app-web_server:latest", "80", "web"), manager)
	c.Load(onePage("app-api_server:latest", "5000", "api"), manager)
	var bare []nodes.Inventory
	for _, n := range c.Nodes {
		story.OpenRunDir(t, n)
		bare = append(bare, n.Inventory())
	}

	file := write("docker-compose.yml", tutorial)
	write("nginx_config/default.conf", fmt.Sprintf(proxyConf, "first"))
	manager.MustMuster("stack", "deploy", "--timeout", "2m", "-c", file, "app")
	serves("first")
	backends := c.PIDs("httpd")
	runOneOffTasks(t, manager)

	if err := os.Chmod(write("probe.sh", probeScript), 0o755); err != nil {
		t.Fatal(err)
	}
	manager.MustMuster("stack", "deploy", "--timeout", "2m", "-c", write("confined.yml", confined), "confined")
	deployWithMissingSource(t, manager, write("missing.yml", fmt.Sprintf(missingSource, filepath.Join(t.TempDir(), "data"))))

	write("nginx_config/default.conf", fmt.Sprintf(proxyConf, "second"))
	manager.MustMuster("stack", "deploy", "--timeout", "2m", "-c", file, "-c", write("quick.yml", quickRollouts), "app")
	serves("second")

	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	manager.MustMuster("stack", "rollback", "--detach", "app")
	serves("first")
	if now := c.PIDs("httpd"); !maps.EqualFunc(now, backends, slices.Equal) {
		t.Errorf("the processes of the unchanged services changed from %v to %v", backends, now)
	}

	manager.MustMuster("stack", "rm", "--timeout", "2m", "app", "confined")
	for _, kind := range []string{"stack", "service", "network", "config"} {
		if left := manager.MustMuster(kind, "ls", "--format", "{{.Name}}"); strings.Contains(left, "app") || strings.Contains(left, "confined") {
			t.Errorf("%s ls still lists %s", kind, left)
		}
	}
	for i, n := range c.Nodes {
		c.Eventually("the tasks to be cleaned up", fleet.Converge, func() error {
			if left := n.Inventory().Minus(bare[i]).OfTasks(); len(left) > 0 {
				return fmt.Errorf("%s still has:\n%s", n.Name, left)
			}
			return nil
		})
	}
}

// deployWithMissingSource checks that the deploy fails with a remedy, and that --bind host creates the directory.
func deployWithMissingSource(t *testing.T, manager *nodes.Node, file string) {
	t.Helper()
	deploy := []string{"stack", "deploy", "--quiet", "--timeout", "2m", "-c", file, "missing"}
	story.ExpectRejected(t, manager, deploy, "its tasks cannot start", "bind.create_host_path", "missing.yml:5: services.probe.volumes")
	manager.MustMuster(append(deploy, "--bind", "host")...)
	manager.MustMuster("stack", "rm", "--timeout", "2m", "missing")
}

// runOneOffTasks checks the network, the streams, the terminal and the exit status of "stack run".
func runOneOffTasks(t *testing.T, manager *nodes.Node) {
	t.Helper()
	input := strings.Repeat("no line end ", 1<<17)
	cmd := manager.MusterCommand(t.Context(), "stack", "run", "--stack", "app", "--rm", "-e", "A=b", "-u", "1000", "-w", "/dev", "web_server",
		"sh", "-c", `echo $A $(busybox id -u) $PWD $(busybox wget -qO- api_server:5000); cat; exit 7`)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != 7 || string(out) != "b 1000 /dev api\n"+input {
		t.Errorf("stack run: %v, with %d bytes of output: %.80q", err, len(out), out)
	}

	shell := terminal.Open(t, manager, "stack", "run", "--stack", "app", "--entrypoint", "sh", "web_server")
	shell.Expect(`# `)
	shell.Press("busybox stty size; exit 3\r")
	shell.Expect(`30 100`)
	shell.Exits(3)
}
