package story

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/nodes"
)

// RunAtRepoRoot runs a shell script at the repository root, and returns its combined output.
func RunAtRepoRoot(script string, args ...string) (string, error) {
	cmd := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir = checkout.Dir()
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// MustRunAtRepoRoot is like [RunAtRepoRoot], but stops the test if the script fails.
func MustRunAtRepoRoot(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := RunAtRepoRoot(script, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// HostShell runs a script in a namespace, and returns its output.
func HostShell(t *testing.T, host *nodes.Namespace, script string) string {
	t.Helper()
	out, err := host.Output(t.Context(), "sh", "-ec", script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// RunOn runs a script on a node. In the script, "create" and "update" are the service subcommands.
func RunOn(ctx context.Context, n *nodes.Node, script string) error {
	_, err := n.Output(ctx, "sh", "-ec", fmt.Sprintf(`
		muster() { %s/bin/muster --host unix://%s "$@"; }
		create() { muster service create --quiet --stop-signal KILL --name "$@"; }
		update() { muster service update --quiet --detach "$@"; }
		cd %s
		%s`, checkout.Dir(), n.Socket(), n.Dir, script))
	return err
}

// BuildShell runs shell commands in a build context.
type BuildShell struct{ dockercli.Client }

// Expect writes the Dockerfile, runs the script, and matches its output. A failure adds a line with the exit status.
func (s BuildShell) Expect(t *testing.T, dockerfile, script, pattern string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(s.Dir, "Dockerfile"), []byte(dockerfile), 0o600); err != nil {
		t.Fatal(err)
	}
	out, _ := s.Command(t.Context(), "sh", "-c", "("+script+") || echo exit $?").CombinedOutput()
	if !regexp.MustCompile("(?s)" + pattern).Match(out) {
		t.Errorf("%s: want %q, got:\n%s", script, pattern, out)
	}
}
