package guest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// WindowsClient takes a project with CRLF files, in a directory whose name has a space, from build to deployment.
func WindowsClient(t *testing.T) {
	t.Helper()
	const program = "windows-amd64/muster.exe"
	exe := filepath.Join(needs.Runtime(t, program), program)
	// Wine comes with the libraries of its own distribution.
	wine := []string{"--mount", "sh", "-ec", `mount --bind "$0" /usr; exec /usr/lib/wine/wine64 "$@"`, needs.Cached(t, "wine/usr"), exe}
	prefix := t.TempDir()
	c := fleet.Start(t, 1, 1, "--kube-addr=:6443")
	c.Load(pack.Busybox("busybox:latest"), c.Nodes...)
	node, client := c.Nodes[0], c.Clients[0]
	node.MustMuster("user", "create", "--role", "admin", "windows")
	project := filepath.Join(prefix, "drive_c", "My Shop")
	writeCRLF(t, project, map[string]string{
		"shop.mustercontext": node.MustMuster("context", "export", "shop", "-", "--user", "windows"),
		"Dockerfile":         "FROM busybox:latest\nCOPY www /www\nCMD [\"httpd\", \"-f\", \"-h\", \"/www\"]\n",
		"www/sub/page":       "built on Windows\n",
		"app.env":            "GREETING=hello\n",
		"compose.yaml":       "services:\n  web: {build: ., init: true, env_file: app.env}\n",
		"stack.yaml":         "services:\n  web: {image: 'web:1.0', init: true, env_file: app.env, volumes: ['./www:/site:ro']}\n",
		"map.yaml":           "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\n",
	})

	for _, step := range windowsSteps() {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		cmd := client.Command(ctx, "unshare", slices.Concat(wine, strings.Fields(step.args))...)
		cmd.Dir, cmd.Stdin = project, strings.NewReader("from stdin")
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "WINEPREFIX=" + prefix, "WINEDEBUG=-all", "WINEDLLOVERRIDES=mscoree,mshtml="}
		r, err := node.Run(cmd)
		cancel()
		if err != nil || r.Exit != step.exit || !strings.Contains(r.Stdout+r.Stderr, step.want) {
			t.Errorf("muster %s: exit status %d (%v), want %d and %q\n%s%s", step.args, r.Exit, err, step.exit, step.want, r.Stdout, r.Stderr)
		}
	}
	if got, err := client.Get(fmt.Sprintf("http://%s:8111/sub/page", node.Addr)); strings.TrimSpace(got) != "built on Windows" {
		t.Errorf("the service returned %q: %v", got, err)
	}
	if got, err := os.ReadFile(filepath.Join(prefix, "drive_c/copy/sub/page")); string(got) != "built on Windows\r\n" {
		t.Errorf("the copied file contains %q: %v", got, err)
	}
}

type windowsStep struct {
	args, want string
	exit       int
}

func windowsSteps() []windowsStep {
	return []windowsStep{
		{args: "daemon", want: "Linux", exit: 1},
		{args: "context import shop shop.mustercontext"},
		{args: "context use shop"},
		{args: "node ls", want: "Leader"},
		{args: "build -t web:1.0 ."},
		{args: "run --rm -i web:1.0 cat", want: "from stdin"},
		{args: "run --rm web:1.0 grep -q x /missing", exit: 2},
		{args: "compose up -d"},
		{args: "compose exec -T web env", want: "GREETING=hello\n"},
		{args: "compose down"},
		{args: "service create -q --init --replicas 3 --name web-server -p 8111:80 web:1.0"},
		{args: "service update -q --env-add A=b web-server"},
		{args: "exec -i web-server.1 cat", want: "from stdin"},
		{args: `cp .\www web-server.1:/copied`},
		{args: `cp web-server.1:/copied C:\copy`},
		{args: "service logs web-server"},
		{args: "stack deploy --detach=false -c stack.yaml shop"},
		{args: "exec shop_web.1 cat /site/sub/page", want: "built on Windows"},
		{args: `image save --output C:\web.tar web:1.0`},
		{args: `image load --input C:\web.tar`, want: "web:1.0"},
		{args: "kube config --merge"},
		{args: "kube check -f map.yaml"},
		{args: "swarm health", want: "healthy"},
	}
}

func writeCRLF(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(content, "\n", "\r\n")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
