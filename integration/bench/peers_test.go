package bench

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

// hostPair consists of two hosts. One is a muster node without a cluster. The other runs the program that muster is
// compared with. The test harness (nodes.Rack) gives that program its own network namespace, directories and cgroup,
// and removes them afterwards.
type hostPair struct {
	node, peer *nodes.Node
	// bin is the directory of muster and runc.
	bin string
	// client talks to the node.
	client dockercli.Client
}

func newHostPair(b *testing.B) hostPair {
	b.Helper()
	bin := needs.Runtime(b, "muster", "muster-builder", "muster-compose", "muster-container")
	rack := nodes.Build(b, nodes.Config{Nodes: 1, Spare: 1})
	rack.Start()
	node := rack.Nodes[0]
	client := dockercli.WithPath(b, engineSocket(node)).With("MUSTER_HOST=unix://" + node.Socket())
	return hostPair{node: node, peer: rack.Spare[0], bin: bin, client: client}
}

func (h hostPair) muster() string { return filepath.Join(h.bin, "muster") }

// startPeer runs a script on a host, and waits until the socket accepts connections. $STATE, $RUN
// and $CGROUP hold that host's state directory, run directory and cgroup. The script gets an empty /run.
// Otherwise its daemons would find or replace the sockets of an installed Docker or containerd.
func startPeer(b *testing.B, host *nodes.Node, socket, script string, env ...string) {
	b.Helper()
	log, err := os.OpenFile(host.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		b.Fatal(err)
	}
	defer log.Close()
	cmd := host.Command(context.Background(), "unshare", "--mount", "sh", "-euc", "mount -t tmpfs tmpfs /run\n"+script)
	cmd.Env = slices.Concat(env, []string{"STATE=" + host.StateDir(), "RUN=" + host.RunDir(), "CGROUP=" + host.Cgroup()})
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	go func() { _ = cmd.Wait() }() // returns when the rack kills the process
	nodes.Eventually(b, "a daemon to listen on "+socket, time.Minute, func() error {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			return fmt.Errorf("%w; log tail:\n%s", err, host.LogTail(20))
		}
		return conn.Close()
	})
}

// dockerdScript passes its own configuration files. Otherwise the daemons would read the host's files, and
// write to /opt.
const dockerdScript = `
	printf '%s\n' 'version = 2' 'disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]' >$RUN/containerd.toml
	echo '{}' >$RUN/daemon.json
	containerd --config $RUN/containerd.toml --address $RUN/containerd.sock --root $STATE/containerd --state $RUN/containerd &
	exec dockerd --config-file $RUN/daemon.json --host unix://$RUN/docker.sock --containerd $RUN/containerd.sock \
		--data-root $STATE/docker --exec-root $RUN/docker --pidfile $RUN/docker.pid \
		--exec-opt native.cgroupdriver=cgroupfs --cgroup-parent $CGROUP`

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
	startPeer(b, host, engineSocket(host), dockerdScript, "PATH="+peerPath(b))
}

// peerPath is a search path with Debian 13's dockerd, containerd and shim. It has muster's runc, so that both sides of
// a comparison use the same OCI runtime.
func peerPath(b *testing.B) string {
	b.Helper()
	return fmt.Sprintf("%[1]s/usr/sbin:%[1]s/usr/bin:%s:%s", needs.Cached(b, "debian13"), binDir(), os.Getenv("PATH"))
}

// binDir is the output directory of "make build".
func binDir() string { return filepath.Join(checkout.Dir(), "bin") }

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

const buildkitdScript = `
	printf '[worker.oci]\ndefaultCgroupParent = "%s"\n' $CGROUP >$RUN/buildkitd.toml
	exec buildkitd --config $RUN/buildkitd.toml --addr unix://$RUN/buildkitd.sock --root $STATE --containerd-worker=false`

// startBuildkitd starts stock BuildKit with its OCI worker and muster's runc. It returns the path of
// buildctl, and an environment that points buildctl to buildkitd.
func (h hostPair) startBuildkitd(b *testing.B) (buildctl string, buildkitd dockercli.Client) {
	b.Helper()
	root, socket := needs.Cached(b, "buildkit"), h.peer.RunDir()+"/buildkitd.sock"
	startPeer(b, h.peer, socket, buildkitdScript, "PATH="+root+":"+h.bin+":"+os.Getenv("PATH"))
	return root + "/buildctl", h.client.With("BUILDKIT_HOST=unix://" + socket)
}

func busyboxArchive(b *testing.B) string {
	b.Helper()
	return archiveOf(b, pack.Busybox("busybox:latest"))
}

func archiveOf(b *testing.B, image pack.Image) string {
	b.Helper()
	path, err := pack.Debian(b.Context(), pack.DefaultCache(), image)
	if err != nil {
		b.Fatal(err)
	}
	return path
}

func writeFiles(b *testing.B, dir string, files map[string]string) {
	b.Helper()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			b.Fatal(err)
		}
	}
}
