package story

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// Breakage is a real fault injected into a cluster, with the expected output of "why".
type Breakage struct {
	Name           string
	Inject, Repair func() error // Repair may be nil
	Command        string       // the command to run on the first node
	// Patterns for the first line of the output and for the remaining lines.
	First, Then string
}

// AwaitWhy runs the command on a node until the output is as expected.
func AwaitWhy(t *testing.T, on *nodes.Node, exit int, b Breakage) {
	t.Helper()
	nodes.Eventually(t, fmt.Sprintf("%s to match %#q and %#q", b.Command, b.First, b.Then), fleet.Converge, func() error {
		r := on.Muster(strings.Fields(b.Command)...)
		first, rest, _ := strings.Cut(r.Stdout, "\n")
		if r.Exit != exit || !regexp.MustCompile(b.First).MatchString(first) || !regexp.MustCompile(b.Then).MatchString(rest) {
			return fmt.Errorf("exit status %d:\n%s%s", r.Exit, r.Stdout, r.Stderr)
		}
		t.Log(r.Stdout)
		return nil
	})
}
