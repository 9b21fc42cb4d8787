package smoke

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestSmokeGoClient builds the examples of package client as a program in another module, and runs it
// against a real node.
func TestSmokeGoClient(t *testing.T) {
	t.Parallel()
	program := buildExamples(t)
	c := fleet.Start(t, 1, 1)
	c.Load(pack.Nginx("nginx:latest"))
	cmd := exec.Command(program)
	cmd.Env = []string{"MUSTER_HOST=unix://" + c.Nodes[0].Socket()}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{
		"2 of 2 replicas are running\n", "rolled out: true\n", "service web\n", "start worker processes\n", "event service create\n",
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output does not contain %q:\n%s", want, out)
		}
	}
	if got := c.Nodes[0].MustMuster("exec", "web.1", "env"); !strings.Contains(got, "LOG_LEVEL=debug\n") {
		t.Errorf("the update has not reached the task:\n%s", got)
	}
	c.Eventually("both replicas to respond", fleet.Converge, func() error { return story.RespondsEverywhere(c, c.Nodes, 8111, 2) })
}

// buildExamples returns a binary that calls the examples in client/example_test.go in order.
func buildExamples(t *testing.T) string {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(checkout.Dir(), "client/example_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	main := strings.Replace(string(source), "package client_test", "package main", 1) + "func main() {\n"
	for _, m := range regexp.MustCompile(`(?m)^func (Example\w*\(\))`).FindAllStringSubmatch(main, -1) {
		main += m[1] + "\n"
	}
	dir := t.TempDir()
	err = os.WriteFile(filepath.Join(dir, "main.go"), []byte(main+"}\n"), 0o644)
	// The copy of go.mod pins the same dependencies, so the build needs no download.
	_, buildErr := story.RunAtRepoRoot(`cp go.mod go.sum "$1"; cd "$1"
		go mod edit -module example.com/deploy -require github.com/muster/muster@v0.0.0 -replace "github.com/muster/muster=$OLDPWD"
		go build -ldflags '-s -w'`, dir)
	if err := errors.Join(err, buildErr); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "deploy")
}
