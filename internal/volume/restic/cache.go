package restic

import (
	"os"
	"path/filepath"
	"strconv"
)

// cacheDir returns the directory with the repositories' caches, after it has removed their damaged version files.
//
// restic neither syncs such a file nor writes it atomically, so a power cut or a full disk can leave it empty. Every
// command on that repository then fails, whereas a missing file is written again. restic itself detects and replaces
// the other damaged files of a cache.
func (p *Program) cacheDir() string {
	dir := filepath.Join(p.dir, "cache")
	caches, _ := os.ReadDir(dir) // restic creates the directory, or reports why it cannot use it
	for _, cache := range caches {
		file := filepath.Join(dir, cache.Name(), "version")
		if version, err := os.ReadFile(file); err == nil && !isNumber(string(version)) {
			_ = os.Remove(file)
		}
	}
	return dir
}

func isNumber(s string) bool {
	_, err := strconv.ParseUint(s, 10, 32)
	return err == nil
}
