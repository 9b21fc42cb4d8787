package tasklog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/proto/loggrep"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// Reader reads the logs of tasks.
type Reader struct {
	// StateDir is the executor's state directory.
	StateDir string

	notifier notifier
}

// Read calls emit for each message of a task's logs, oldest first, with task ID, time, stream and
// data set. It returns nil after the last message. When following, it returns once the task has
// ended, its logs are deleted, or ctx is done. A task without logs has no messages; when following,
// Read waits for them. An error from emit stops the read and is returned.
//
// During a pattern search, messages without data indicate progress.
func (r *Reader) Read(ctx context.Context, taskID string, o *logspb.LogOptions, emit func(*logspb.LogMessage) error) error {
	dir := TaskDir(r.StateDir, taskID)
	f := &follower{dir: dir, taskID: taskID, o: o, emit: emit, records: scanner{dir: dir}}
	defer f.records.close()
	if o.GetGrep() != "" {
		pattern, err := loggrep.Compile(o.GetGrep())
		if err != nil {
			return fmt.Errorf("grep: %w", err)
		}
		f.grep = &grep{pattern: pattern}
	}
	err := f.run(ctx, &r.notifier)
	if err == nil || errors.Is(err, errUntil) {
		err = f.flush()
	}
	if err != nil {
		return fmt.Errorf("read logs of task %s: %w", taskID, err)
	}
	return nil
}

// errUntil stops the read at the first line after the requested time range.
var errUntil = errors.New("past the end of the requested time range")

// awaitDir waits for the log directory of a task that has no output yet. It returns false if ctx is
// done first.
func awaitDir(ctx context.Context, n *notifier, parent, name string) (bool, error) {
	w, err := n.subscribe(parent)
	if errors.Is(err, unix.ENOENT) {
		// The logger has never run on this node, so create the parent directory in order to watch it.
		if err := os.MkdirAll(parent, 0o711); err != nil {
			return false, fmt.Errorf("create log directory: %w", err)
		}
		w, err = n.subscribe(parent)
	}
	if err != nil {
		return false, err
	}
	defer func() { _ = w.close() }()
	for !exists(filepath.Join(parent, name)) {
		if ctx.Err() != nil {
			return false, nil
		}
		w.wait(ctx)
	}
	return true, nil
}

// follower emits the requested part of one task's log.
type follower struct {
	dir     string
	taskID  string
	o       *logspb.LogOptions
	emit    func(*logspb.LogMessage) error
	records scanner

	grep     *grep // nil without a pattern
	searched int   // bytes since the last progress message
	caughtUp bool  // the initial content has been read
}

func (f *follower) run(ctx context.Context, n *notifier) error {
	if !f.o.GetFollow() {
		if err := f.seek(); err != nil {
			return err
		}
		return f.scan(f.take)
	}
	if f.o.GetUntil() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, f.o.GetUntil().AsTime())
		defer cancel()
	}
	if ok, err := awaitDir(ctx, n, filepath.Dir(f.dir), f.taskID); !ok {
		return err
	}
	// Start watching before reading, so that no write is missed.
	watch, err := n.subscribe(f.dir)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = watch.close() }()
	if err := f.seek(); err != nil {
		return err
	}
	for {
		// Check for the end marker before reading, so that everything written before the end marker is read.
		ended := exists(filepath.Join(f.dir, endName))
		if err := f.scan(f.take); err != nil {
			return err
		}
		if ended || ctx.Err() != nil || !exists(f.dir) {
			return nil // cancellation and a deleted log are not errors
		}
		f.caughtUp = true
		watch.wait(ctx)
	}
}

// seek skips to the start of the requested tail.
func (f *follower) seek() (err error) {
	if f.grep != nil && f.o.GetTail() > 0 {
		return f.seekMatches(f.o.GetTail())
	}
	f.records.at.File, f.records.at.Offset, err = seekTail(f.dir, f.o)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// scan passes the messages in the requested time range to the callback. It ignores records that are written during the
// call, because a task may write faster than scan reads.
func (f *follower) scan(each func(*logspb.LogMessage) error) error {
	for end := endOf(f.dir); f.records.at.before(end); {
		record, err := f.records.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := f.progress(len(record)); err != nil {
			return err
		}
		m, err := parseRecord(record)
		if err != nil {
			continue // torn by a crash
		}
		switch at := m.GetAt().AsTime(); {
		case late(at, f.o):
			return errUntil
		case early(at, f.o):
			continue
		}
		m.TaskId = f.taskID
		if err := each(m); err != nil {
			return err
		}
	}
	return nil
}

// take emits a message, unless the pattern filter buffers or drops it.
func (f *follower) take(m *logspb.LogMessage) error {
	if f.grep == nil {
		return f.emit(m)
	}
	return f.emitAll(f.grep.add(m, f.records.at))
}

// flush emits the matching lines that are still unterminated.
func (f *follower) flush() error {
	if f.grep == nil {
		return nil
	}
	return f.emitAll(slices.Concat(f.grep.finish(stdout, f.records.at), f.grep.finish(stderr, f.records.at)))
}

func (f *follower) emitAll(messages []*logspb.LogMessage) error {
	for _, m := range messages {
		if err := f.emit(m); err != nil {
			return err
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
