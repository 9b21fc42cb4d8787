package dataimport

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/volume/project"
)

func volumeWith(t *testing.T, name, content string) (v project.Volume, file string) {
	t.Helper()
	v = project.Volume{Path: "data", Local: t.TempDir()}
	file = filepath.Join(v.Local, name)
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return v, file
}

func TestInspectDetectsARunningDatabase(t *testing.T) {
	none := func(*os.File) error { return nil }
	for name, tt := range map[string]struct {
		file, content string
		mode          int
		lock          func(*os.File) error
		inUse         bool
	}{
		"PostgreSQL":      {"postmaster.pid", "1", os.O_RDONLY, none, true},
		"MongoDB":         {"mongod.lock", "1", os.O_RDONLY, none, true},
		"stopped MongoDB": {"mongod.lock", "", os.O_RDONLY, none, false},
		"stopped SQLite":  {"app.db-shm", "x", os.O_RDONLY, none, false},
		"a writer":        {"app.db", "x", os.O_RDWR, none, true},
		"a flock":         {"app.db", "x", os.O_RDONLY, func(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX) }, true},
		"a record lock": {"app.db", "x", os.O_RDONLY, func(f *os.File) error {
			return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK})
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			v, file := volumeWith(t, tt.file, tt.content)
			f, err := os.OpenFile(file, tt.mode, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if err := tt.lock(f); err != nil {
				t.Fatal(err)
			}
			_, err = Inspect(v)
			if _, inUse := errors.AsType[*InUseError](err); inUse != tt.inUse || err != nil && !inUse {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestPackFailsIfTheDataChanges(t *testing.T) {
	v, file := volumeWith(t, "rows", "1")
	before, err := Inspect(v)
	if err := errors.Join(err, pack(io.Discard, v, before), os.WriteFile(file, []byte("12"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if pack(io.Discard, v, before) == nil {
		t.Error("the change was not detected")
	}
}
