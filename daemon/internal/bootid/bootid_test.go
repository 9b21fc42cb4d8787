package bootid

import (
	"os"
	"path/filepath"
	"testing"
)

func load(t *testing.T, dir string) Boot {
	t.Helper()
	b, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestIDLastsAsLongAsTheRunDirectory(t *testing.T) {
	dir := t.TempDir()
	if first, again, next := load(t, dir).ID, load(t, dir).ID, load(t, t.TempDir()).ID; first != again || first == next {
		t.Errorf("got %q, then %q, and %q after a reboot", first, again, next)
	}
	if b, err := Load(filepath.Join(dir, "missing")); err == nil || b.ID != "" || b.Restore() != nil {
		t.Errorf("without a run directory: %q, %v", b.ID, err)
	}
}

func TestEmptiedRunDirectoryIsNotAReboot(t *testing.T) {
	dir := t.TempDir()
	running := load(t, dir)
	if err := os.Remove(running.path); err != nil {
		t.Fatal(err)
	}
	if err := running.Restore(); err != nil {
		t.Fatal(err)
	}
	if next := load(t, dir); next.ID != running.ID {
		t.Errorf("the next daemon has the ID %q, want %q", next.ID, running.ID)
	}
}
