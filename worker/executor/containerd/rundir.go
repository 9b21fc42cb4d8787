package containerd

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/internal/host/diskspace"
)

// startError shortens the error of a process that did not start. runc cannot write its own error to a full directory.
func (x *Executor) startError(err error) error { return x.markFullRunDir(shortenError(err)) }

// markFullRunDir adds to an error that the run directory is full, if it is.
func (x *Executor) markFullRunDir(err error) error {
	u := diskspace.MeasureRunDir(x.cfg.RunDir, x.cfg.StateDir)
	if u.Size > 0 && u.Available <= diskspace.RunFloor || u.Inodes > 0 && u.FreeInodes <= diskspace.RunInodeFloor {
		return fmt.Errorf("%w (%s): %w", diskspace.ErrRunDirFull, x.cfg.RunDir, err)
	}
	return err
}

// trimRuntimeLog empties runc's log of a container once it fills a page. runc appends to it for each failed exec, and
// the shim needs only the last entry. The log is in the working directory of the shim, which is the parent of pid.
func trimRuntimeLog(id string, pid uint32) {
	p, _ := procfs.NewProc(int(pid)) // after an error, no bundle is found
	stat, _ := p.Stat()
	cwd := fmt.Sprintf("/proc/%d/cwd", stat.PPID)
	bundle, _ := os.Readlink(cwd)
	if info, err := os.Stat(cwd + "/log.json"); err == nil && filepath.Base(bundle) == id && info.Size() >= 4096 {
		_ = os.Truncate(cwd+"/log.json", 0) // the next exec tries again
	}
}
