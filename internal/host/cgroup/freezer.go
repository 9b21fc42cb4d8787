package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Freezer is the path of the file that freezes a cgroup and its descendants.
type Freezer string

const freezerV1, freezerV2 = "freezer.state", "cgroup.freeze"

// FreezerOf returns the freezer of a cgroup. root is the mount point of the hierarchy.
func FreezerOf(root, cgroup string, unified bool) Freezer {
	if unified {
		return Freezer(filepath.Join(root, cgroup, freezerV2))
	}
	return Freezer(filepath.Join(root, "freezer", cgroup, freezerV1))
}

// Freeze starts to freeze the cgroup, if it exists. With cgroup v1, repeat the call until the cgroup is frozen.
func (f Freezer) Freeze() error { return f.write("FROZEN", "1") }

// Thaw thaws the cgroup, if it exists.
func (f Freezer) Thaw() error { return f.write("THAWED", "0") }

// Frozen reports whether no process of the cgroup can run. That is also true if the cgroup does not exist.
func (f Freezer) Frozen() (bool, error) {
	if !f.isV2() {
		return hasState(string(f), "FROZEN")
	}
	// The events lag behind the requested state in both directions.
	if requested, err := hasState(string(f), "1"); !requested {
		return false, err
	}
	return hasState(filepath.Join(filepath.Dir(string(f)), "cgroup.events"), "frozen 1")
}

func hasState(file, state string) (bool, error) {
	content, err := os.ReadFile(file)
	if isRemoved(err) {
		return true, nil
	}
	return strings.Contains(string(content), state), err
}

func (f Freezer) isV2() bool { return filepath.Base(string(f)) == freezerV2 }

func (f Freezer) write(v1, v2 string) error {
	state := v1
	if f.isV2() {
		state = v2
	}
	file, err := os.OpenFile(string(f), os.O_WRONLY, 0)
	if err == nil {
		defer file.Close()
		_, err = file.WriteString(state)
	}
	if isRemoved(err) {
		return nil
	}
	return err
}

func isRemoved(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV)
}
