package stories

import (
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

func dockerSocket(n *nodes.Node) string { return filepath.Join(n.RunDir(), "docker.sock") }

// dockerOn returns an environment in which both docker and muster talk to the node.
func dockerOn(t *testing.T, n *nodes.Node) dockercli.Client {
	t.Helper()
	return dockercli.WithPath(t, dockerSocket(n), filepath.Dir(dockercli.Program(t)), filepath.Join(checkout.Dir(), "bin")).With("MUSTER_HOST=unix://" + n.Socket())
}

// dockerRack is two nodes, not yet started, and a registry that requires a login and contains app:1
// and app:2.
type dockerRack struct {
	*nodes.Rack
	registry string
	// client talks to the first node. It has the variables MANAGER_ADDR, WORKER_ADDR,
	// WORKER (the DOCKER_HOST of the second node), REGISTRY, LOGIN, PASSWORD and TESTDATA.
	client dockercli.Client
}

func newDockerRack(t *testing.T) dockerRack {
	t.Helper()
	certs := t.TempDir()
	rack := nodes.Build(t, nodes.Config{Nodes: 2, Flags: []string{"--registry-dir", certs}})
	manager, worker, host := rack.Nodes[0], rack.Nodes[1], rack.Clients[0]
	at := host.Addr.String() + ":5000"
	serveRegistry(t, host, at)
	writeHosts(t, certs, at, `server = "http://`+at+`"`)
	push(t, host, appImage(t, "1"), at+"/app:1")
	push(t, host, appImage(t, "2"), at+"/app:2")
	return dockerRack{rack, at, dockerOn(t, manager).With(
		"MANAGER_ADDR="+manager.Addr.String(), "WORKER_ADDR="+worker.Addr.String(), "WORKER=unix://"+dockerSocket(worker),
		"REGISTRY="+at, "LOGIN="+user, "PASSWORD="+password, "TESTDATA="+dockerTestdata(""),
	)}
}

func dockerTestdata(name string) string {
	return filepath.Join(checkout.Dir(), "integration/nodes/stories/testdata/docker", name)
}

// recipe is the path of a file that docs/guides/integrations.md refers to.
func recipe(name string) string { return filepath.Join(checkout.Dir(), "docs/clients", name) }

// appImage returns an image that prints "hello" and serves "HOSTNAME VERSION" on port 80. It has
// one metric.
func appImage(t *testing.T, version string) v1.Image {
	t.Helper()
	return try(mutate.Config(packed(t, pack.Busybox("busybox:latest")), v1.Config{
		Env:        []string{"PATH=/usr/bin", "VERSION=" + version},
		Cmd:        []string{"sh", "-c", "echo hello; cd /tmp; echo $HOSTNAME $VERSION >index.html; echo app_version $VERSION >metrics; exec httpd -f"},
		StopSignal: "SIGKILL",
	})).must(t)
}
