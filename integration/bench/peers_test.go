package bench

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

// hostPair consists of two hosts. One is a muster node without a cluster. The other runs the program that muster is
// compared with. The test harness (nodes.Rack) gives that program its own network namespace, directories and cgroup,
// and removes them afterwards.
type hostPair struct {
	node, peer *nodes.Node
	// client talks to the node.
	client dockercli.Client
}

func newHostPair(b *testing.B) hostPair {
	b.Helper()
	needs.Runtime(b, "muster", "muster-builder", "muster-compose", "muster-container")
	rack := nodes.Build(b, nodes.Config{Nodes: 1, Spare: 1})
	rack.Start()
	node := rack.Nodes[0]
	client := dockercli.WithPath(b, engineSocket(node)).With("MUSTER_HOST=unix://" + node.Socket())
	return hostPair{node: node, peer: rack.Spare[0], client: client}
}

func (h hostPair) muster() string { return filepath.Join(binDir(), "muster") }

// engineSocket is where muster or dockerd serves the Engine API on a host.
func engineSocket(host *nodes.Node) string { return filepath.Join(host.RunDir(), "docker.sock") }

// debianDocker returns the path of Debian's docker CLI.
func debianDocker(b *testing.B) string {
	b.Helper()
	return needs.Cached(b, "debian13/usr/bin/docker")
}

// startDockerdOn starts Debian's dockerd with its default networking.
func startDockerdOn(b *testing.B, host *nodes.Node) {
	b.Helper()
	peer.Dockerd(b, host, engineSocket(host), "{}")
}

// binDir has the programs that are measured: the output of "make build", unless $MUSTER_TEST_BIN names others.
func binDir() string {
	return cmp.Or(os.Getenv("MUSTER_TEST_BIN"), filepath.Join(checkout.Dir(), "bin"))
}

// startDockerd starts dockerd on the second host, and loads busybox into it and into muster. It returns the path of
// Debian's docker CLI, and an environment that points the CLI to dockerd.
func (h hostPair) startDockerd(b *testing.B) (docker string, dockerd dockercli.Client) {
	b.Helper()
	startDockerdOn(b, h.peer)
	docker, dockerd = debianDocker(b), h.client.With("DOCKER_HOST=unix://"+engineSocket(h.peer))
	for _, c := range []dockercli.Client{dockerd, h.client} {
		c.Run(b, docker, "load", "-i", busyboxArchive(b))
	}
	return docker, dockerd
}

func busyboxArchive(b *testing.B) string {
	b.Helper()
	return peer.Archive(b, pack.Busybox("busybox:latest"))
}

func writeFiles(b *testing.B, dir string, files map[string]string) {
	b.Helper()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			b.Fatal(err)
		}
	}
}
