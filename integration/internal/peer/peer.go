// Package peer runs the programs that muster is compared with, such as dockerd and Kubernetes, on a host of a rack.
package peer

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

// Start runs a script on a host, and waits until the socket accepts connections. $STATE, $RUN
// and $CGROUP hold that host's state directory, run directory and cgroup. The script gets an empty /run.
// Otherwise its daemons would find or replace the sockets of an installed Docker or containerd.
func Start(t testing.TB, host *nodes.Node, socket, script string, env ...string) {
	t.Helper()
	log, err := os.OpenFile(host.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := host.Command(context.Background(), "unshare", "--mount", "sh", "-euc", "mount -t tmpfs tmpfs /run\n"+script)
	cmd.Env = slices.Concat(env, []string{"STATE=" + host.StateDir(), "RUN=" + host.RunDir(), "CGROUP=" + host.Cgroup()})
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = cmd.Wait() }() // returns when the rack kills the process
	nodes.Eventually(t, "a daemon to listen on "+socket, time.Minute, func() error {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			return fmt.Errorf("%w; log tail:\n%s", err, host.LogTail(20))
		}
		return conn.Close()
	})
}

// Path is a search path with Debian 13's dockerd, containerd and shim. It has muster's runc, so that both sides of
// a comparison use the same OCI runtime.
func Path(t testing.TB) string {
	t.Helper()
	return fmt.Sprintf("%[1]s/usr/sbin:%[1]s/usr/bin:%s:%s", needs.Cached(t, "debian13"), needs.Runtime(t), os.Getenv("PATH"))
}

// Archive packs an image and returns the path of its archive.
func Archive(t testing.TB, image pack.Image) string {
	t.Helper()
	path, err := pack.Debian(t.Context(), pack.DefaultCache(), image)
	if err != nil {
		t.Fatal(err)
	}
	return path
}
