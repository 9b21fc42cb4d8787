package nodes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/atomicfile"
)

// idleRackWithDisk builds a rack of one node with a disk and an idle daemon.
func idleRackWithDisk(t *testing.T) (r *Rack, n *Node) {
	t.Helper()
	r = Build(t, Config{
		Nodes: 1, Spare: 1, Disk: 16 << 20,
		Command: func(*Node) []string { return []string{"sleep", "1000000"} },
		Ready:   func(*Node) error { return nil },
	})
	r.Start()
	return r, r.Nodes[0]
}

// TestFrozenDiskBlocksWriters checks that a writer blocks, and cannot exit, until the disk is thawed or the
// node is powered off. Data on the disk survives both.
func TestFrozenDiskBlocksWriters(t *testing.T) {
	r, n := idleRackWithDisk(t)
	write := func(ctx context.Context, name string) error {
		_, err := n.Output(ctx, "sh", "-c", "echo "+name+" >"+filepath.Join(n.StateDir(), name))
		return err
	}
	if err := errors.Join(write(t.Context(), "before"), n.Disk.Freeze()); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- write(t.Context(), "during") }()
	r.Eventually("the writer to block", 5*time.Second, func() error { return checkBlockedOnDisk(n) })
	if err := n.Disk.Thaw(); err != nil {
		t.Fatal(err)
	}
	if err := <-written; err != nil {
		t.Errorf("the blocked write failed after Thaw: %v", err)
	}

	if err := n.Disk.Freeze(); err != nil {
		t.Fatal(err)
	}
	go func() { written <- write(t.Context(), "late") }()
	r.Eventually("the writer to block", 5*time.Second, func() error { return checkBlockedOnDisk(n) })
	n.Kill()
	if err := <-written; err == nil {
		t.Error("the blocked write succeeded after power-off, want an error")
	}
	if left := n.Leftovers(); len(left) > 0 {
		t.Errorf("resources remain after the node was killed: %s", left)
	}
	n.Start()
	for _, name := range []string{"before", "during"} {
		if _, err := os.Stat(filepath.Join(n.StateDir(), name)); err != nil {
			t.Error(err)
		}
	}
	n.Kill()
	if err := n.Disk.Wipe(); err != nil {
		t.Fatal(err)
	}
	n.Start()
	if _, err := os.Stat(filepath.Join(n.StateDir(), "before")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("stat an old file on a wiped disk: %v, want os.ErrNotExist", err)
	}
}

// checkBlockedOnDisk returns nil if a process on the node is in uninterruptible sleep.
func checkBlockedOnDisk(n *Node) error {
	all, err := n.Processes()
	if err != nil {
		return err
	}
	for _, p := range all {
		if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID)); err == nil && strings.Contains(string(stat), ") D ") {
			return nil
		}
	}
	return fmt.Errorf("none of the processes %v is blocked", all)
}

// TestDiskIsFull checks that writes fail until space is freed, and that other nodes are unaffected.
func TestDiskIsFull(t *testing.T) {
	r, n := idleRackWithDisk(t)
	file := filepath.Join(n.StateDir(), "file")
	if err := n.Disk.Fill(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte("some"), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("write to a full disk: %v, want ENOSPC", err)
	}
	if err := os.WriteFile(filepath.Join(r.Spare[0].StateDir(), "file"), []byte("some"), 0o600); err != nil {
		t.Error(err)
	}
	if err := errors.Join(n.Disk.Free(), os.WriteFile(file, []byte("some"), 0o600)); err != nil {
		t.Errorf("write after freeing disk space: %v", err)
	}
}

func TestPowerOffKeepsOnlySyncedData(t *testing.T) {
	_, n := idleRackWithDisk(t)
	for name, prepare := range map[string]func() error{"empty": func() error { return nil }, "full": n.Disk.Fill} {
		file := filepath.Join(n.StateDir(), name)
		if err := atomicfile.Write(file, []byte("synced")); err != nil {
			t.Fatal(err)
		}
		if err := prepare(); err != nil {
			t.Fatal(err)
		}
		// Overwrite in place, which needs no free space.
		if _, err := n.Output(t.Context(), "sh", "-c", "printf cached 1<>"+file); err != nil {
			t.Fatal(err)
		}
		n.Kill()
		n.Start()
		if got, err := os.ReadFile(file); string(got) != "synced" {
			t.Errorf("%s disk: the file contains %q (%v), want its synced content", name, got, err)
		}
		if err := n.Disk.Free(); err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
}

func TestPowerOffReleasesDiskFromOtherMountNamespaces(t *testing.T) {
	_, n := idleRackWithDisk(t)
	// Like a container's root, this mount is in the run directory and uses the disk.
	root := filepath.Join(n.RunDir(), "rootfs")
	if err := os.Mkdir(root, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(n.StateDir(), root, "", unix.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	other := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-c", "echo; exec sleep 1d")
	ready, err := other.StdoutPipe()
	if err := errors.Join(err, other.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Wait() }) // it is killed when the test ends
	if _, err := ready.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if err := n.kill(); err != nil {
		t.Error(err)
	}
}

func TestDiskContainsOnlyItsOwnFiles(t *testing.T) {
	_, n := idleRackWithDisk(t)
	_, other := idleRackWithDisk(t)
	for dir, want := range map[string]bool{n.StateDir(): true, n.Dir: false, other.StateDir(): false} {
		f, err := os.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Disk.checkContains(f); (err == nil) != want {
			t.Errorf("%s: %v, want contained = %t", dir, err, want)
		}
		f.Close()
	}
}
