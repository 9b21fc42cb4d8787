package project

import (
	"io/fs"
	"os"
	"syscall"
)

// IsUnclaimed reports whether a directory on a node still belongs to the daemon's user, and has the given permissions.
func IsUnclaimed(dir string, mode fs.FileMode) bool {
	info, err := os.Stat(dir)
	if err != nil {
		return false
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(owner.Uid) == os.Geteuid() && info.Mode() == fs.ModeDir|mode
}
