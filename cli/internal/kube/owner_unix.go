//go:build unix

package kube

import (
	"io/fs"
	"os"
	"syscall"
)

// keepOwner gives a file the owner of the file that it replaced. Under sudo, the user would otherwise lose access.
func keepOwner(path string, old fs.FileInfo) error {
	stat, ok := old.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 {
		return nil
	}
	return os.Lchown(path, int(stat.Uid), int(stat.Gid))
}
