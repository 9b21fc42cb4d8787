package tasklog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// limitsExt is the suffix of the file that passes a task's Limits to the logger. The file is next to the task's pipes.
const limitsExt = ".limits"

// NoFiles is the value of Limits.MaxFiles that stores no logs. The output still reaches attached clients (see Tap).
const NoFiles = -1

// Limits restricts the stored logs of one task. A zero field selects the logger's default.
type Limits struct {
	// MaxSize is the size of a log file in bytes; MaxFiles is the number of files per task.
	MaxSize  int64
	MaxFiles int
}

// write stores the limits. The logger reads them when it finds the task's pipes.
func (l Limits) write(path string) error {
	draft := path + ".new"
	err := os.WriteFile(draft, fmt.Appendln(nil, l.MaxSize, l.MaxFiles), 0o600)
	if err == nil {
		err = os.Rename(draft, path)
	}
	if err != nil {
		return fmt.Errorf("write log limits: %w", err)
	}
	return nil
}

// limits returns a task's limits. The logger's defaults apply if the task's limits are unset or unreadable.
func (l *logger) limits(taskID string) Limits {
	var own Limits
	f, err := os.Open(filepath.Join(PipeDir(l.cfg.RunDir), taskID+limitsExt))
	if err == nil {
		_, err = fmt.Fscanln(f, &own.MaxSize, &own.MaxFiles)
		_ = f.Close()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.cfg.Log.Error("cannot read a task's log limits", "task", taskID, "err", err)
		own = Limits{}
	}
	return Limits{MaxSize: cmp.Or(own.MaxSize, l.cfg.MaxSize), MaxFiles: cmp.Or(own.MaxFiles, l.cfg.MaxFiles)}
}
