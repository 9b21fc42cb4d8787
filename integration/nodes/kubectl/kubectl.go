// Package kubectl runs the real kubectl, Helm and k9s against a node's Kubernetes API, or against a real
// kube-apiserver for comparison. It skips the test if tools/setup-clients has not installed them.
package kubectl

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
)

// Flag is the daemon flag that enables the Kubernetes API, for fleet.Start.
const Flag = "--kube-addr=:6443"

const (
	startTimeout   = 2 * time.Minute
	commandTimeout = 3 * time.Minute
)

// Client runs programs with one kubeconfig.
type Client struct {
	// Config is the path of the kubeconfig.
	Config string
	// From is the network namespace that the programs run in.
	From *nodes.Namespace

	t         testing.TB
	bin, home string
}

// New returns a client whose kubeconfig is the output of "muster kube config ARGS" on a manager. It waits until the API
// responds. The client runs in that manager's network namespace.
func New(t testing.TB, manager *nodes.Node, args ...string) *Client {
	t.Helper()
	c := FromConfig(t, &manager.Namespace, manager.MustMuster(append([]string{"kube", "config"}, args...)...))
	c.await("/version")
	return c
}

// FromConfig returns a client that uses the given contents of a kubeconfig.
func FromConfig(t testing.TB, from *nodes.Namespace, config string) *Client {
	t.Helper()
	c := &Client{From: from, t: t, bin: needs.Cached(t, "kube-clients/bin"), home: t.TempDir()}
	c.Config = filepath.Join(c.home, "kubeconfig")
	if err := os.WriteFile(c.Config, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *Client) await(path string) {
	c.t.Helper()
	nodes.Eventually(c.t, "the Kubernetes API", startTimeout, func() error {
		if r := c.Run("", "get", "--raw", path); r.Exit != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	})
}

// Command prepares a run of "kubectl", "helm" or "k9s", with a home directory that belongs to this client.
func (c *Client) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := c.From.Command(ctx, filepath.Join(c.bin, program), args...)
	cmd.Env = []string{"HOME=" + c.home, "KUBECONFIG=" + c.Config, "PATH=" + c.bin + ":" + os.Getenv("PATH")}
	return cmd
}

// Run runs kubectl with the given standard input. A command that cannot be started has the exit status -1.
func (c *Client) Run(stdin string, args ...string) nodes.Result {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := c.Command(ctx, "kubectl", args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		return nodes.Result{Stderr: err.Error(), Exit: -1}
	}
	return nodes.Result{Stdout: stdout.String(), Stderr: stderr.String(), Exit: cmd.ProcessState.ExitCode()}
}

// Must runs kubectl and returns its standard output. It fails the test unless kubectl exits with 0.
func (c *Client) Must(args ...string) string {
	c.t.Helper()
	return c.Pipe("", args...)
}

// Apply runs "kubectl apply ARGS" on a manifest, like Must.
func (c *Client) Apply(manifest string, args ...string) string {
	c.t.Helper()
	return c.Pipe(manifest, append([]string{"apply", "-f", "-"}, args...)...)
}

// Pipe is Must with a standard input.
func (c *Client) Pipe(stdin string, args ...string) string {
	c.t.Helper()
	r := c.Run(stdin, args...)
	if r.Exit != 0 {
		c.t.Fatalf("kubectl %s: exit %d\n%s%s", strings.Join(args, " "), r.Exit, r.Stdout, r.Stderr)
	}
	return r.Stdout
}
