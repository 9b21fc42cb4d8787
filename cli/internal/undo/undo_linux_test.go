package undo

import (
	"io"
	"strings"
	"testing"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/ptytest"
)

func TestOnlyATerminalIsAskedIfThereIsNoRoom(t *testing.T) {
	for name, c := range map[string]struct {
		in       io.Reader
		warning  string
		output   string
		proceeds bool
	}{
		"declined": {ptytest.WithInput(t, "n\n"), "no room", "no room\nContinue? [y/N] ", false},
		"accepted": {ptytest.WithInput(t, "y\n"), "no room", "no room\nContinue? [y/N] ", true},
		"script":   {strings.NewReader(""), "no room", "no room\n", true},
		"room":     {ptytest.WithInput(t, "n\n"), "", "", true},
	} {
		var out strings.Builder
		g := &Guide{env: &command.Env{In: c.in, Err: &out}, warning: c.warning}
		err := g.Confirm(t.Context())
		if (err == nil) != c.proceeds || !strings.HasSuffix(out.String(), c.output) {
			t.Errorf("%s: %v, after %q", name, err, out.String())
		}
	}
}
