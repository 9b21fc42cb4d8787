package main

import (
	"go/format"
	"strings"
	"testing"
)

// TestCopyProgram checks that only the package comment gets the deprecation notice, even in files that have build
// constraints.
func TestCopyProgram(t *testing.T) {
	files := make(map[string][]byte)
	if err := copyProgram(files, "../..", "old", "cmd/muster"); err != nil || len(files) < 2 {
		t.Fatalf("copied %d files: %v", len(files), err)
	}
	for name, source := range files {
		formatted, err := format.Source(source)
		if err != nil || string(formatted) != string(source) || strings.Contains(string(source), "Deprecated:") != (name == "old/main.go") {
			t.Errorf("%s: %v\n%s", name, err, source)
		}
	}
}
