package story

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
)

// Outcome is a call's result.
type Outcome[T any] struct {
	value T
	Err   error
}

// Try wraps a call's results. Try(f()).Must(t) returns the value of a call that must not fail.
func Try[T any](value T, err error) Outcome[T] { return Outcome[T]{value, err} }

// Must returns the value, and stops the test if the call has failed.
func (o Outcome[T]) Must(t *testing.T) T {
	t.Helper()
	if o.Err != nil {
		t.Fatal(o.Err)
	}
	return o.value
}

// WantOutput checks that a command's output contains all texts.
func WantOutput(t *testing.T, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Fatalf("want %q in:\n%s", text, output)
		}
	}
}

// FailsWith checks that a command has exited with status 1 and an error that contains a text.
func FailsWith(t *testing.T, r nodes.Result, text string) {
	t.Helper()
	if r.Exit != 1 || !strings.Contains(r.Stderr, text) {
		t.Fatalf("%+v, want it to fail with %q", r, text)
	}
}

// ExpectRejected runs a command that must fail with one line that contains all of want.
func ExpectRejected(t *testing.T, on *nodes.Node, args []string, want ...string) {
	t.Helper()
	res := on.Muster(args...)
	if res.Exit == 0 {
		t.Fatalf("muster %s was accepted:\n%s", strings.Join(args, " "), res.Stdout)
	}
	if lines := strings.Count(res.Stderr, "\n"); lines != 1 {
		t.Errorf("the error has %d lines, want 1:\n%s", lines, res.Stderr)
	}
	for _, w := range want {
		if !strings.Contains(res.Stderr, w) {
			t.Errorf("the error does not contain %q: %s", w, res.Stderr)
		}
	}
}

// ExpectNoFileContains checks that no file below a directory contains a secret.
func ExpectNoFileContains(t *testing.T, dir, secret string) {
	t.Helper()
	_ = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(secret)) {
				t.Errorf("%s contains the secret", path)
			}
		}
		return nil // files disappear during the walk
	})
}
