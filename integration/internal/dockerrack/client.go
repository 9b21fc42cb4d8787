package dockerrack

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/nodes"
)

// Socket returns the path of a node's Engine API socket.
func Socket(n *nodes.Node) string { return filepath.Join(n.RunDir(), "docker.sock") }

// SocketTransport returns a transport that sends all requests to a Unix socket.
func SocketTransport(path string) *http.Transport {
	return &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
}

// Client returns an environment in which both docker and muster talk to the node.
func Client(t *testing.T, n *nodes.Node) dockercli.Client {
	t.Helper()
	return dockercli.WithPath(t, Socket(n), filepath.Dir(dockercli.Program(t)), filepath.Join(checkout.Dir(), "bin")).With("MUSTER_HOST=unix://" + n.Socket())
}

// RunScript runs a shell script that must succeed, and returns its output.
func RunScript(t *testing.T, c dockercli.Client, script string) string {
	t.Helper()
	return c.Run(t, "sh", "-euc", `. "$TESTDATA/rows.sh"`+"\n"+script)
}

// InstallPlugin makes a program one of the client's CLI plugins.
func InstallPlugin(t *testing.T, c dockercli.Client, name, program string) {
	t.Helper()
	c.Run(t, "mkdir", "-p", "cli-plugins")
	c.Run(t, "ln", "-s", program, filepath.Join("cli-plugins", name))
}
