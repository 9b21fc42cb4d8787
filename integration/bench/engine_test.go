package bench

import (
	"cmp"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

const (
	// noRegistry is a closed port. Swarm contacts an image's registry for every task, and that attempt must fail
	// immediately.
	noRegistry = "127.0.0.1:1/"
	oldImage   = noRegistry + "nginx:1"
	newImage   = noRegistry + "nginx:2"
)

// engineCluster is a cluster of muster or of a peer.
type engineCluster struct {
	*fleet.Fleet
	name string
	// cli is the path of muster or docker.
	cli string
}

// newEngineCluster builds hosts whose run directories are in memory, like /run. It starts no daemon.
func newEngineCluster(b *testing.B, name string, config nodes.Config) engineCluster {
	b.Helper()
	rack := nodes.Build(b, config)
	for _, host := range rack.Nodes {
		if err := unix.Mount("tmpfs", host.RunDir(), "tmpfs", 0, "mode=700"); err != nil {
			b.Fatal(err)
		}
	}
	return engineCluster{Fleet: fleet.Of(rack, b), name: name}
}

// startMuster starts a muster cluster of n managers.
func startMuster(b *testing.B, n int) engineCluster {
	b.Helper()
	return startMusterWith(b, "muster", nodes.Config{Nodes: n})
}

// startMusterWith starts a muster cluster in which every node is a manager.
func startMusterWith(b *testing.B, name string, config nodes.Config) engineCluster {
	b.Helper()
	c := newEngineCluster(b, name, config)
	c.cli = filepath.Join(cmp.Or(config.Bin, binDir()), "muster")
	fleet.Make(c.Rack, b, config.Nodes)
	return c
}

var release = flag.String("release", "", "add this `release` as a contender to the comparisons with Swarm and Kubernetes")

// startVersions starts a cluster of muster, and one of the release that the flag names, if any.
func startVersions(b *testing.B, config nodes.Config) []engineCluster {
	b.Helper()
	clusters := []engineCluster{startMusterWith(b, "muster", config)}
	if *release != "" {
		config.Bin = releases.Programs(b, *release)
		clusters = append(clusters, startMusterWith(b, "release", config))
	}
	return clusters
}

// startSwarm starts a Docker Swarm cluster of n managers.
func startSwarm(b *testing.B, n int) engineCluster {
	b.Helper()
	c := newEngineCluster(b, "swarm", nodes.Config{Nodes: n})
	c.cli = debianDocker(b)
	for _, host := range c.Nodes {
		startDockerdOn(b, host)
	}
	first := c.Nodes[0]
	dockerOn(b, first, "swarm", "init", "--advertise-addr", first.Addr.String())
	token := dockerOn(b, first, "swarm", "join-token", "-q", "manager")
	for _, host := range c.Nodes[1:] {
		dockerOn(b, host, "swarm", "join", "--token", token, "--advertise-addr", host.Addr.String(), first.Addr.String())
	}
	nodes.Eventually(b, "Swarm's nodes to be ready", time.Minute, func() error {
		if out := dockerOn(b, first, "node", "ls", "--format", "{{.Status}}"); strings.Count(out, "Ready") != n {
			return fmt.Errorf("their states are %q", out)
		}
		return nil
	})
	return c
}

// dockerOn runs Debian's docker CLI against the daemon of a host, and returns its trimmed output.
func dockerOn(b *testing.B, host *nodes.Node, args ...string) string {
	b.Helper()
	return strings.TrimSpace(dockercli.WithPath(b, engineSocket(host)).Run(b, debianDocker(b), args...))
}

// load loads images on every node.
func (c engineCluster) load(b *testing.B, images ...pack.Image) {
	b.Helper()
	for _, image := range images {
		for _, host := range c.Nodes {
			dockerOn(b, host, "load", "-i", peer.Archive(b, image))
		}
	}
}

// shell returns a new environment that points either CLI to the first node.
func (c engineCluster) shell(b *testing.B) dockercli.Client {
	b.Helper()
	return dockercli.WithPath(b, engineSocket(c.Nodes[0])).With("MUSTER_HOST=unix://" + c.Nodes[0].Socket())
}

// run runs the cluster's own CLI, and returns its output.
func (c engineCluster) run(b *testing.B, args ...string) string {
	b.Helper()
	return c.shell(b).Run(b, c.cli, args...)
}
