package backups

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/keylock"
)

// directory is a destination on this host. It is created if it is missing.
type directory struct {
	path           string
	directoryQueue *directoryQueue
}

func (d directory) list(ctx context.Context, prefix string) ([]file, error) {
	var files []file
	err := d.directoryQueue.run(ctx, d.path, 0, func() error {
		entries, err := os.ReadDir(d.path)
		for _, e := range entries {
			if !e.Type().IsRegular() || !strings.HasPrefix(e.Name(), prefix) {
				continue
			}
			if info, err := e.Info(); err == nil { // an error means that the file was just deleted
				files = append(files, file{e.Name(), info.Size()})
			}
		}
		return unlessMissing(err)
	})
	if err != nil {
		return nil, err // do not read the slice: after a timeout, the closure may still append to it
	}
	return files, nil
}

func (d directory) has(ctx context.Context, name string) (bool, error) {
	err := d.directoryQueue.run(ctx, d.path, 0, func() error {
		_, err := os.Stat(filepath.Join(d.path, name))
		return err
	})
	return err == nil, unlessMissing(err)
}

func (d directory) put(ctx context.Context, name string, data []byte) error {
	return d.directoryQueue.run(ctx, d.path, len(data), func() error {
		if err := os.MkdirAll(filepath.Join(d.path, filepath.Dir(name)), 0o700); err != nil {
			return err
		}
		return atomicfile.Write(filepath.Join(d.path, name), data)
	})
}

func (d directory) remove(ctx context.Context, name string) error {
	return d.directoryQueue.run(ctx, d.path, 0, func() error { return unlessMissing(os.Remove(filepath.Join(d.path, name))) })
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// directoryQueue runs one operation at a time in each directory, because an operation may hang forever.
// A dead mount therefore blocks only one thread, however often the operation is retried.
type directoryQueue struct{ busy keylock.Locks }

// run calls f and waits for it to return. The timeout is the same as for a request that sends size
// bytes. After a timeout, f continues in the background.
func (t *directoryQueue) run(ctx context.Context, dir string, size int, f func() error) error {
	ctx, cancel := withTimeout(ctx, "directory "+dir, size)
	defer cancel()
	if err := t.busy.Lock(ctx, dir); err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() {
		defer t.busy.Unlock(dir)
		result <- f()
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
