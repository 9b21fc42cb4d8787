package stories

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// workflow is a developer's project directory on a node.
type workflow struct {
	t        *testing.T
	node     *nodes.Node
	dir, bin string
	registry string
}

// TestFromDockerfileToCluster builds, runs, pushes and deploys the project in testdata/workflow with muster alone. The
// steps depend on each other. The node has no cluster until the step that runs the project's pipeline script.
func TestFromDockerfileToCluster(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "docker-registry")
	bin, certs := needs.Runtime(t, "muster-builder", "muster-compose", "muster-container"), t.TempDir()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Clients: 1, Flags: []string{"--registry-dir", certs}})
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"), rack.Nodes...)
	w := workflow{t: t, node: rack.Nodes[0], dir: t.TempDir(), bin: bin, registry: startDistribution(t, rack.Clients[0])}
	writeHosts(t, certs, w.registry, fmt.Sprintf("server = %q\n", "http://"+w.registry))
	if err := os.CopyFS(w.dir, os.DirFS("testdata/workflow")); err != nil {
		t.Fatal(err)
	}

	w.must(`muster build -t node-server:1.1 .`)
	run := w.node.MusterCommand(t.Context(), "run", "--init", "--name", "server", "-p", "8080:3000", "node-server:1.1")
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	w.awaitPage(8080, "first")
	w.must(`test "$(muster exec server cat /app/installed)" = '{"name": "server"}' && muster inspect -f '{{.State.Status}}' server | grep -x running`)
	if err := run.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := run.Wait(); run.ProcessState.ExitCode() != 143 {
		t.Errorf("run after SIGTERM: %v, want the container's status 143", err)
	}

	w.must(`muster tag node-server:1.1 $REGISTRY/node-server:1.1`)
	w.mustFail(`muster push $REGISTRY/node-server:1.1`, 1, w.registry)
	w.mustFail(`echo wrong | muster login -u "$USER" --password-stdin $REGISTRY`, 1, "incorrect username or password")
	w.must(`echo "$PASSWORD" | muster login -u "$USER" --password-stdin $REGISTRY && muster push $REGISTRY/node-server:1.1`)

	w.must(`muster compose up --detach`)
	w.awaitPage(8081, "from the host")
	w.must(`test "$(muster compose run --rm -T probe)" = "from the host" && muster compose down`)

	w.must(`muster swarm init --advertise-addr ` + w.node.Addr.String())
	w.must(`sh pipeline.sh 2`)
	w.awaitPage(8082, "first")
	w.mustFail(`echo 'CMD ["false"]' >>Dockerfile && sh pipeline.sh 3`, 3, "rolled back")
	w.awaitPage(8082, "first")

	const deploy = `muster stack deploy --build -c built.yaml built`
	w.must(`sed -i '$d' Dockerfile && ` + deploy)
	w.must(`before=$(muster service ps -q built_web) && ` + deploy + ` && test "$(muster service ps -q built_web)" = "$before"`)
	w.must(`echo second >public/index.html && ` + deploy)
	w.awaitPage(8083, "second")
	w.mustFail(`echo 'RUN false' >>Dockerfile && `+deploy, 1, "the build failed")
}

// startDistribution starts Docker's registry with a login, and returns its address.
func startDistribution(t *testing.T, host *nodes.Client) string {
	t.Helper()
	dir, addr := t.TempDir(), host.Addr.String()+":5000"
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"htpasswd": user + ":" + string(hash),
		"config.yml": fmt.Sprintf("{version: 0.1, http: {addr: %q}, storage: {inmemory: {}}, auth: {htpasswd: {realm: test, path: %q}}}",
			addr, filepath.Join(dir, "htpasswd")),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server := host.Command(t.Context(), "docker-registry", "serve", filepath.Join(dir, "config.yml"))
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	nodes.Eventually(t, "the registry to respond", fleet.Converge, func() error {
		_, err := host.Get("http://" + addr + "/")
		return err
	})
	return addr
}

func (w workflow) run(script string) nodes.Result {
	w.t.Helper()
	cmd := w.node.Command(w.t.Context(), "sh", "-c", script)
	cmd.Dir = w.dir
	cmd.Env = []string{
		"PATH=" + w.bin + ":" + os.Getenv("PATH"), "HOME=" + filepath.Join(w.dir, "home"), "MUSTER_HOST=unix://" + w.node.Socket(),
		"REGISTRY=" + w.registry, "USER=" + user, "PASSWORD=" + password,
	}
	result, err := w.node.Run(cmd)
	if err != nil {
		w.t.Fatal(err)
	}
	return result
}

func (w workflow) must(script string) {
	w.t.Helper()
	w.mustFail(script, 0, "")
}

func (w workflow) mustFail(script string, status int, message string) {
	w.t.Helper()
	if r := w.run(script); r.Exit != status || !strings.Contains(r.Stderr, message) {
		w.t.Fatalf("%s: exit status %d, want %d and %q\n%s%s", script, r.Exit, status, message, r.Stdout, r.Stderr)
	}
}

func (w workflow) awaitPage(port int, want string) {
	w.t.Helper()
	url := fmt.Sprintf("http://localhost:%d/", port)
	nodes.Eventually(w.t, url+" to serve "+want, fleet.Converge, func() error {
		page, err := w.node.Get(url)
		if err == nil && strings.TrimSpace(page) != want {
			return fmt.Errorf("got %q", page)
		}
		return err
	})
}
