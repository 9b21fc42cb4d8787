package dataimport

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// findProcess describes a process that has a file at or below root open for writing, or a Redis server that saves to
// root. Such programs may hold no lock. It returns "" if there is none, or if /proc does not show it to this user.
func findProcess(root string) string {
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	top, err := os.Stat(root)
	if err != nil {
		return ""
	}
	for _, dir := range processes {
		comm, _ := os.ReadFile(filepath.Join(dir, "comm")) // the process may have exited
		name := strings.TrimSpace(string(comm))
		cwd, err := os.Stat(filepath.Join(dir, "cwd"))
		savesHere := (name == "redis-server" || name == "valkey-server") && err == nil && os.SameFile(cwd, top)
		if savesHere || writesBelow(dir, root) {
			return fmt.Sprintf("process %s (%s) writes to it", filepath.Base(dir), name)
		}
	}
	return ""
}

func writesBelow(process, root string) bool {
	descriptors, _ := filepath.Glob(filepath.Join(process, "fd", "*"))
	for _, fd := range descriptors {
		target, _ := os.Readlink(fd)
		if target != root && !strings.HasPrefix(target, root+"/") {
			continue
		}
		// The permissions of the link are the access mode of the descriptor.
		if info, err := os.Lstat(fd); err == nil && info.Mode()&0o200 != 0 {
			return true
		}
	}
	return false
}
