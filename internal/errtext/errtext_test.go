package errtext

import (
	"errors"
	"io"
	"testing"

	"github.com/containerd/errdefs"
)

func TestLineIsPrintable(t *testing.T) {
	if got := Line(errors.New("task failed:\n\x1b]0;x\a")); got != `task failed: \x1b]0;x\a` {
		t.Errorf("got %q", got)
	}
}

func TestInvalidfKeepsMessageAndCause(t *testing.T) {
	err := Invalidf("--file: %w", io.EOF)
	if err.Error() != "--file: EOF" || !errdefs.IsInvalidArgument(err) || !errdefs.IsInvalidArgument(errdefs.Resolve(err)) || !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want an invalid argument that wraps EOF", err)
	}
}
