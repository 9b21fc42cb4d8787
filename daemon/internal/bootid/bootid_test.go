package bootid

import (
	"path/filepath"
	"testing"
)

func TestIDLastsAsLongAsTheRunDirectory(t *testing.T) {
	load := func(dir string) string {
		id, err := Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	dir := t.TempDir()
	if first, again, next := load(dir), load(dir), load(t.TempDir()); first != again || first == next {
		t.Errorf("got %q, then %q, and %q after a reboot", first, again, next)
	}
	if id, err := Load(filepath.Join(dir, "missing")); err == nil || id != "" {
		t.Errorf("without a run directory: %q, %v", id, err)
	}
}
