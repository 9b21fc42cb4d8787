package dockerrack

import (
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

// Hosts is two nodes, not yet started, and a registry that requires a login and contains app:1
// and app:2.
type Hosts struct {
	*nodes.Rack
	Registry string
	// Client talks to the first node. It has the variables MANAGER_ADDR, WORKER_ADDR,
	// WORKER (the DOCKER_HOST of the second node), REGISTRY, LOGIN, PASSWORD and TESTDATA.
	Client dockercli.Client
}

// New builds the hosts, and starts the registry.
func New(t *testing.T) Hosts {
	t.Helper()
	certs := t.TempDir()
	rack := nodes.Build(t, nodes.Config{Nodes: 2, Flags: []string{"--registry-dir", certs}})
	manager, worker, host := rack.Nodes[0], rack.Nodes[1], rack.Clients[0]
	at := host.Addr.String() + ":5000"
	localregistry.Serve(t, host, at)
	localregistry.WriteHosts(t, certs, at, `server = "http://`+at+`"`)
	localregistry.Push(t, host, AppImage(t, "1"), at+"/app:1")
	localregistry.Push(t, host, AppImage(t, "2"), at+"/app:2")
	return Hosts{rack, at, Client(t, manager).With(
		"MANAGER_ADDR="+manager.Addr.String(), "WORKER_ADDR="+worker.Addr.String(), "WORKER=unix://"+Socket(worker),
		"REGISTRY="+at, "LOGIN="+localregistry.User, "PASSWORD="+localregistry.Password, "TESTDATA="+Testdata(""),
	)}
}

// AppImage returns an image that prints "hello" and serves "HOSTNAME VERSION" on port 80. It has
// one metric.
func AppImage(t *testing.T, version string) v1.Image {
	t.Helper()
	return story.Try(mutate.Config(localregistry.Packed(t, pack.Busybox("busybox:latest")), v1.Config{
		Env:        []string{"PATH=/usr/bin", "VERSION=" + version},
		Cmd:        []string{"sh", "-c", "echo hello; cd /tmp; echo $HOSTNAME $VERSION >index.html; echo app_version $VERSION >metrics; exec httpd -f"},
		StopSignal: "SIGKILL",
	})).Must(t)
}

// Testdata returns the path of a file in this package's testdata.
func Testdata(name string) string {
	return filepath.Join(checkout.Dir(), "integration/internal/dockerrack/testdata", name)
}
