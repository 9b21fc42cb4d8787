package supervise

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

// rotateEvery is how often the size of the log is checked.
const rotateEvery = 30 * time.Second

// rotate limits the size of the child's log.
func (c *Child) rotate(ctx context.Context) {
	for {
		if err := rotateFile(c.cfg.LogFile, c.cfg.LogSize); err != nil {
			c.cfg.Log.WarnContext(ctx, "cannot rotate the log of the child", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(rotateEvery):
		}
	}
}

// rotateFile rotates a file that exceeds the given size. It copies the last 2*size bytes to PATH.1 and truncates the
// file. Renaming would not work, because the child keeps the file open, even across daemon restarts, and would write to
// the renamed file. The child writes in append mode, so after the truncation it continues at the start of the file.
// Output written between the copy and the truncation is lost. The file is truncated even if the copy fails, so that a
// log cannot keep the disk full.
func rotateFile(path string, size int64) error {
	stat, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) || (err == nil && stat.Size() <= size) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(copyEnd(path, max(0, stat.Size()-2*size), 2*size), os.Truncate(path, 0))
}

// copyEnd copies part of a file to PATH.1. It starts at offset, and the parameter "most" limits the number of bytes.
func copyEnd(path string, offset, most int64) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	to, err := os.OpenFile(path+".1", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	if _, err = from.Seek(offset, io.SeekStart); err == nil {
		_, err = io.Copy(to, io.LimitReader(from, most)) // limited, because the child may write faster than the copy reads
	}
	if err := errors.Join(err, to.Close()); err != nil {
		return fmt.Errorf("copy the end of %s: %w", path, err)
	}
	return nil
}
