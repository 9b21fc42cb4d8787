package docker

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestFromDockerfileToCluster builds, runs, pushes and deploys the project in testdata/workflow with muster alone. The
// steps depend on each other. The node has no cluster until the step that runs the project's pipeline script.
func TestFromDockerfileToCluster(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "docker-registry")
	bin, certs := needs.Runtime(t, "muster-builder", "muster-compose", "muster-container"), t.TempDir()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Clients: 1, Flags: []string{"--registry-dir", certs}})
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"), rack.Nodes...)
	w := story.Workflow{T: t, Node: rack.Nodes[0], Dir: t.TempDir(), Bin: bin, Registry: localregistry.StartDistribution(t, rack.Clients[0])}
	localregistry.WriteHosts(t, certs, w.Registry, fmt.Sprintf("server = %q\n", "http://"+w.Registry))
	if err := os.CopyFS(w.Dir, os.DirFS("testdata/workflow")); err != nil {
		t.Fatal(err)
	}

	w.Must(`muster build -t node-server:1.1 .`)
	run := w.Node.MusterCommand(t.Context(), "run", "--init", "--name", "server", "-p", "8080:3000", "node-server:1.1")
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	w.AwaitPage(8080, "first")
	w.Must(`test "$(muster exec server cat /app/installed)" = '{"name": "server"}' && muster inspect -f '{{.State.Status}}' server | grep -x running`)
	if err := run.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := run.Wait(); run.ProcessState.ExitCode() != 143 {
		t.Errorf("run after SIGTERM: %v, want the container's status 143", err)
	}

	w.Must(`muster tag node-server:1.1 $REGISTRY/node-server:1.1`)
	w.MustFail(`muster push $REGISTRY/node-server:1.1`, 1, w.Registry)
	w.MustFail(`echo wrong | muster login -u "$USER" --password-stdin $REGISTRY`, 1, "incorrect username or password")
	w.Must(`echo "$PASSWORD" | muster login -u "$USER" --password-stdin $REGISTRY && muster push $REGISTRY/node-server:1.1`)

	w.Must(`muster compose up --detach`)
	w.AwaitPage(8081, "from the host")
	w.Must(`test "$(muster compose run --rm -T probe)" = "from the host" && muster compose down`)

	w.Must(`muster swarm init --advertise-addr ` + w.Node.Addr.String())
	w.Must(`sh pipeline.sh 2`)
	w.AwaitPage(8082, "first")
	w.MustFail(`echo 'CMD ["false"]' >>Dockerfile && sh pipeline.sh 3`, 3, "rolled back")
	w.AwaitPage(8082, "first")

	const deploy = `muster stack deploy --build -c built.yaml built`
	w.Must(`sed -i '$d' Dockerfile && ` + deploy)
	w.Must(`before=$(muster service ps -q built_web) && ` + deploy + ` && test "$(muster service ps -q built_web)" = "$before"`)
	w.Must(`echo second >public/index.html && ` + deploy)
	w.AwaitPage(8083, "second")
	w.MustFail(`echo 'RUN false' >>Dockerfile && `+deploy, 1, "the build failed")
}
