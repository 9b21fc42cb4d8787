package daemon

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/needs"
)

func TestGroupLookup(t *testing.T) {
	// getent stands in for a directory service.
	dir := t.TempDir()
	mustSucceed(t, os.WriteFile(filepath.Join(dir, "getent"), []byte("#!/bin/sh\n[ \"$3\" = 'ldap users' ] && echo 'ldap users:*:70000:ann'\n"), 0o700))
	t.Setenv("PATH", dir)
	for group, want := range map[string]socketAccess{"": ownerOnly(), "root": {0, 0o660}, "4242": {4242, 0o660}, "ldap users": {70000, 0o660}} {
		if got, err := (&Config{Group: group}).socketAccess(t.Context()); got != want || err != nil {
			t.Errorf("%q: got %v, %v; want %v", group, got, err, want)
		}
	}
	for _, group := range []string{"no-such-group", "-1", "4294967295", "4294967296"} {
		if _, err := (&Config{Group: group}).socketAccess(t.Context()); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "no such group") {
			t.Errorf("%q: got %v", group, err)
		}
	}
}

func expectAccess(t *testing.T, path string, want socketAccess) {
	t.Helper()
	info, err := os.Stat(path)
	mustSucceed(t, err)
	if got := (socketAccess{int(info.Sys().(*syscall.Stat_t).Gid), info.Mode().Perm()}); got != want {
		t.Errorf("%s: got %v, want %v", path, got, want)
	}
}

func TestGroupKeepsAccessToRecreatedSocket(t *testing.T) {
	needs.Root(t, "chown")
	group, dir := socketAccess{4242, 0o660}, filepath.Join(t.TempDir(), "r")
	mustSucceed(t, os.Mkdir(dir, 0o700))
	s, err := listen(filepath.Join(dir, "s"), group, slog.New(slog.DiscardHandler))
	mustSucceed(t, err)
	defer s.release() //nolint:errcheck // the test is over
	defer s.Close()
	for range 2 {
		expectAccess(t, s.path, group)
		expectAccess(t, dir, socketAccess{os.Getegid(), fs.FileMode(runDirMode)})
		mustSucceed(t, os.RemoveAll(dir))
		mustSucceed(t, s.check())
	}
}

func TestInheritedSocketFollowsTheGroup(t *testing.T) {
	needs.Root(t, "chown")
	dir := t.TempDir()
	first := newParkingSocket(dir)
	mustSucceed(t, first.open())
	inherited, err := first.file()
	mustSucceed(t, err)
	defer inherited.Close()
	mustSucceed(t, first.Close())
	for _, access := range []socketAccess{{4242, 0o660}, {4343, 0o660}, ownerOnly()} {
		next := newParkingSocket(dir)
		next.access = access
		mustSucceed(t, next.resume(t.Context(), inherited))
		expectAccess(t, next.path, access)
		mustSucceed(t, next.Close())
	}
}
