package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/integration/nodes"
)

// runner implements the harness's test interface for a standalone program.
type runner struct {
	failed   bool
	cleanups []func()
}

var _ nodes.T = (*runner)(nil)

// failure is the panic value of Fatalf.
type failure struct{ text string }

// Helper implements nodes.T.
func (t *runner) Helper() {}

// Name implements nodes.T.
func (t *runner) Name() string { return "demo" }

// Logf implements nodes.T.
func (t *runner) Logf(format string, args ...any) { fmt.Printf(format+"\n", args...) }

// Fatalf implements nodes.T.
func (t *runner) Fatalf(format string, args ...any) {
	t.failed = true
	panic(failure{fmt.Sprintf(format, args...)})
}

// Errorf implements nodes.T.
func (t *runner) Errorf(format string, args ...any) {
	t.failed = true
	t.Logf(format, args...)
}

// Failed implements nodes.T.
func (t *runner) Failed() bool { return t.failed }

// Cleanup implements nodes.T.
func (t *runner) Cleanup(f func()) { t.cleanups = append(t.cleanups, f) }

// finish runs the cleanups and converts a Fatalf panic into the error.
func (t *runner) finish(err *error) {
	if p := recover(); p != nil {
		f, ours := p.(failure)
		if !ours {
			panic(p)
		}
		*err = fmt.Errorf("%s", f.text)
	}
	for _, f := range slices.Backward(t.cleanups) {
		f()
	}
}

// printHeading prints a heading for the next step.
func (t *runner) printHeading(heading string) { fmt.Printf("\n# %s\n", heading) }

// run runs a client command on a node and prints the command and its output.
func (t *runner) run(n *nodes.Node, args ...string) {
	fmt.Printf("\n%s$ muster %s\n", n.Name, strings.Join(args, " "))
	fmt.Print(n.MustMuster(args...))
}
