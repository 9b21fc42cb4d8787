package story

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// Workflow is a developer's project directory on a node.
type Workflow struct {
	T        *testing.T
	Node     *nodes.Node
	Dir, Bin string
	Registry string
}

// Run runs a shell script in the project directory, with the registry's address and login in its environment.
func (w Workflow) Run(script string) nodes.Result {
	w.T.Helper()
	cmd := w.Node.Command(w.T.Context(), "sh", "-c", script)
	cmd.Dir = w.Dir
	cmd.Env = []string{
		"PATH=" + w.Bin + ":" + os.Getenv("PATH"), "HOME=" + filepath.Join(w.Dir, "home"), "MUSTER_HOST=unix://" + w.Node.Socket(),
		"REGISTRY=" + w.Registry, "USER=" + localregistry.User, "PASSWORD=" + localregistry.Password,
	}
	result, err := w.Node.Run(cmd)
	if err != nil {
		w.T.Fatal(err)
	}
	return result
}

// Must runs a script that must succeed.
func (w Workflow) Must(script string) {
	w.T.Helper()
	w.MustFail(script, 0, "")
}

// MustFail runs a script, and checks its exit status and that its standard error contains a message.
func (w Workflow) MustFail(script string, status int, message string) {
	w.T.Helper()
	if r := w.Run(script); r.Exit != status || !strings.Contains(r.Stderr, message) {
		w.T.Fatalf("%s: exit status %d, want %d and %q\n%s%s", script, r.Exit, status, message, r.Stdout, r.Stderr)
	}
}

// AwaitPage waits until a port of the node serves a page.
func (w Workflow) AwaitPage(port int, want string) {
	w.T.Helper()
	url := fmt.Sprintf("http://localhost:%d/", port)
	nodes.Eventually(w.T, url+" to serve "+want, fleet.Converge, func() error {
		page, err := w.Node.Get(url)
		if err == nil && strings.TrimSpace(page) != want {
			return fmt.Errorf("got %q", page)
		}
		return err
	})
}
