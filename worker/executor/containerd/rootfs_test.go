package containerd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/muster/muster/integration/needs"
)

func TestDockerFilesKeepTheImagesEtc(t *testing.T) {
	needs.Root(t, "chown")
	const root = 100_000
	dir, link, empty := t.TempDir(), t.TempDir(), t.TempDir()
	err := errors.Join(os.Mkdir(dir+"/etc", 0o700), os.Chmod(dir+"/etc", 0o775), os.Chown(dir+"/etc", 7, 8), os.Symlink("usr/etc", link+"/etc"))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		lower []string
		mode  fs.FileMode // 0 if upper must not have /etc
		gid   uint32
	}{
		"a directory":     {[]string{empty, dir, link}, fs.ModeDir | 0o775, root + 8},
		"a symbolic link": {[]string{link, dir}, 0, 0},
		"none":            {[]string{empty}, fs.ModeDir | 0o755, root},
	} {
		upper := t.TempDir()
		if err := errors.Join(writeDockerFiles(upper, c.lower, root), writeDockerFiles(upper, c.lower, root)); err != nil || !exists(upper+dockerEnvFile) {
			t.Errorf("%s: no %s: %v", name, dockerEnvFile, err)
		}
		var (
			mode fs.FileMode
			gid  uint32
		)
		if info, err := os.Lstat(filepath.Join(upper, "etc")); err == nil {
			mode, gid = info.Mode(), info.Sys().(*syscall.Stat_t).Gid
		}
		if target, _ := os.Readlink(upper + mtabFile); mode != c.mode || gid != c.gid || (target == "/proc/mounts") != (mode != 0) {
			t.Errorf("%s: /etc has mode %v and group %d, and mtab is %q; want %v and %d", name, mode, gid, target, c.mode, c.gid)
		}
	}
}
