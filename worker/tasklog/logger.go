package tasklog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/containerd/errdefs"
)

const (
	defaultMaxSize  = 10 << 20
	defaultMaxFiles = 3
	// readSize is the size of one read, equal to the capacity of a pipe.
	readSize = 64 << 10
	// burst is how many times one pipe is read before the others get a turn.
	burst = 4
)

// Config of the logger.
type Config struct {
	// RunDir and StateDir are the executor's directories. RunDir contains the pipes and StateDir the
	// logs.
	RunDir   string
	StateDir string
	// MaxSize is the size of a log file in bytes, 10 MiB when 0. MaxFiles is the number of files per
	// task, 3 when 0. A task may have its own Limits.
	MaxSize  int64
	MaxFiles int
	Log      *slog.Logger
}

// RunLogger reads the pipes of all tasks until ctx is done. It is the main function of the logger process.
// It uses one thread, one read buffer, and a few machine words of state per pipe.
func RunLogger(ctx context.Context, cfg Config) error {
	if cfg.MaxSize == 0 {
		cfg.MaxSize = defaultMaxSize
	}
	if cfg.MaxFiles == 0 {
		cfg.MaxFiles = defaultMaxFiles
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	for _, dir := range []string{cfg.RunDir, Dir(cfg.StateDir)} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return fmt.Errorf("create logger directory: %w", err)
		}
	}
	unlock, err := lock(filepath.Join(cfg.RunDir, "logger.lock"))
	if err != nil {
		return err
	}
	defer unlock()
	countLost(cfg.RunDir, 0, "") // create the counter file now, while there is free space
	l := &logger{
		cfg: cfg, pipes: make(map[int32]*pipe), sinks: make(map[string]*sink), buf: make([]byte, readSize),
	}
	if err := l.open(); err != nil {
		return errors.Join(err, l.close())
	}
	woken := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(woken)
		l.wake()
	})
	if err = l.loop(ctx); !stop() {
		<-woken // let wake finish first, or it could write to a closed and reused descriptor
	}
	return errors.Join(err, l.close())
}

// lock ensures that no other logger reads from the same pipes.
func lock(path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock logger: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another logger runs in %s: %w", filepath.Dir(path), errdefs.ErrFailedPrecondition), f.Close())
	}
	return func() { _ = f.Close() }, nil
}

// logger is the state of the event loop. Only that loop accesses it.
type logger struct {
	cfg   Config
	epoll int
	// event wakes the loop when the logger should stop.
	event int
	// watch monitors the pipe directory. dir identifies the directory that is being watched.
	watch *watch
	dir   os.FileInfo
	pipes map[int32]*pipe // by file descriptor
	sinks map[string]*sink
	buf   []byte
	out   []byte

	partialLines partialLines
	taps         taps
	lossless     losslessTaps
	throttling   bool // some pipe may be blocked
}

// pipe is one stream of a task.
type pipe struct {
	fd     int
	taskID string
	name   string
	// blocked is set while the pipe is not read because a lossless tap is full.
	blocked bool
	splitter
}

// open prepares the loop and opens the existing pipes.
func (l *logger) open() (err error) {
	l.epoll, l.event, l.taps, l.lossless = -1, -1, make(taps), make(losslessTaps)
	if l.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return fmt.Errorf("create epoll: %w", err)
	}
	if l.event, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		return fmt.Errorf("create eventfd: %w", err)
	}
	if err := l.poll(l.event); err != nil {
		return err
	}
	return l.follow()
}

func (l *logger) poll(fd int) error {
	err := unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)})
	if err != nil {
		return fmt.Errorf("watch file descriptor: %w", err)
	}
	return nil
}

func (l *logger) wake() {
	_, _ = unix.Write(l.event, []byte{1, 0, 0, 0, 0, 0, 0, 0})
}

// loop serves ready file descriptors. It opens new pipes before it reads existing ones. Otherwise the logger could read
// one of a task's streams to the end before it has opened the other stream, and would mark the log as ended too early.
func (l *logger) loop(ctx context.Context) error {
	events := make([]unix.EpollEvent, 128)
	lastCheck := time.Now()
	for ctx.Err() == nil {
		l.throttle()
		n, err := unix.EpollWait(l.epoll, events, minTimeout(l.partialLines.wait(time.Now()), time.Until(lastCheck.Add(dirCheckPeriod))))
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return fmt.Errorf("wait for task output: %w", err)
		}
		for _, e := range events[:n] {
			if e.Fd == int32(l.watch.fd) {
				if err := l.changed(); err != nil {
					return err
				}
			}
		}
		for _, e := range events[:n] {
			if p, ok := l.pipes[e.Fd]; ok {
				l.read(p)
			}
		}
		l.writeUnfinished(time.Now())
		if time.Since(lastCheck) >= dirCheckPeriod {
			l.checkPipeDir()
			lastCheck = time.Now()
		}
	}
	return nil
}

// scan opens every pipe. It marks the logs of tasks without pipes as ended, because their pipes
// were removed while no logger was running.
func (l *logger) scan() error {
	entries, err := os.ReadDir(PipeDir(l.cfg.RunDir))
	if err != nil {
		return fmt.Errorf("list pipes: %w", err)
	}
	for _, e := range entries { // open the lossless taps before any output is read
		l.lossless.take(l.epoll, PipeDir(l.cfg.RunDir), e.Name())
	}
	for _, e := range entries {
		l.take(e.Name())
	}
	ids, err := Tasks(l.cfg.StateDir)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if _, ok := l.sinks[id]; !ok && hasLogFile(TaskDir(l.cfg.StateDir, id)) {
			if err := markEnded(TaskDir(l.cfg.StateDir, id)); err != nil {
				l.cfg.Log.Warn("cannot mark the end of logs", "task", id, "err", err)
			}
		}
	}
	return nil
}

// take opens a pipe. A failure loses that pipe's output but does not affect other pipes. A pipe
// whose logs cannot be stored is still read.
func (l *logger) take(name string) {
	l.taps.take(PipeDir(l.cfg.RunDir), name)
	l.lossless.take(l.epoll, PipeDir(l.cfg.RunDir), name)
	taskID, stream, ok := parsePipe(name)
	if !ok || l.has(name) {
		return
	}
	if err := l.takePipe(&pipe{taskID: taskID, name: name, splitter: splitter{stream: stream}}); err != nil {
		l.cfg.Log.Error("cannot capture task output", "task", taskID, "err", err)
	}
}

func (l *logger) takePipe(p *pipe) (err error) {
	path := filepath.Join(PipeDir(l.cfg.RunDir), p.name)
	p.fd, err = unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open pipe: %w", err)
	}
	// The lock signals to the pipe's creator that the logger is reading the pipe; see Hold.Await.
	if err := unix.Flock(p.fd, unix.LOCK_SH); err != nil {
		return errors.Join(fmt.Errorf("lock pipe: %w", err), unix.Close(p.fd))
	}
	s, ok := l.sinks[p.taskID]
	if !ok {
		s = newSink(l.cfg.StateDir, p.taskID, l.limits(p.taskID))
		l.sinks[p.taskID] = s
		l.logStoreError(p.taskID, s, s.begin())
	}
	s.pipes++
	l.pipes[int32(p.fd)] = p
	if err := l.poll(p.fd); err != nil {
		l.drop(p)
		return err
	}
	// Read once now. If all writers closed the pipe before the logger opened it, epoll reports no event.
	l.read(p)
	return nil
}

// has reports whether the named pipe is open. It returns false if the name now refers to a new
// pipe, as after a retried task start.
func (l *logger) has(name string) bool {
	for _, p := range l.pipes {
		if p.name == name && l.isAt(p) {
			return true
		}
	}
	return false
}

// isAt reports whether the name in the directory still refers to the open pipe.
func (l *logger) isAt(p *pipe) bool {
	var opened, named unix.Stat_t
	if unix.Fstat(p.fd, &opened) != nil || unix.Stat(filepath.Join(PipeDir(l.cfg.RunDir), p.name), &named) != nil {
		return false
	}
	return opened.Dev == named.Dev && opened.Ino == named.Ino
}

// read reads the available data from a pipe. The stream ends when there is no data and no writer.
func (l *logger) read(p *pipe) {
	defer func() { l.partialLines.update(p, time.Now()) }()
	for range burst {
		n, err := unix.Read(p.fd, l.buf)
		switch {
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			return
		case err != nil:
			l.cfg.Log.Error("cannot read task output", "task", p.taskID, "err", err)
			l.drop(p)
			return
		case n == 0:
			l.write(p, p.finish(l.out[:0], time.Now()))
			l.drop(p)
			return
		}
		l.write(p, p.split(l.out[:0], time.Now(), l.buf[:n]))
		l.taps.write(p, l.buf[:n])
		l.lossless.write(p, l.buf[:n])
		if n < len(l.buf) {
			return
		}
	}
}

// write stores records. If the disk is full the records are dropped, because a task must not hang when its
// logs cannot be stored.
func (l *logger) write(p *pipe, records []byte) {
	l.out = records[:0]
	if len(records) == 0 {
		return
	}
	l.partialLines.remove(p) // any buffered data now starts a new line
	s := l.sinks[p.taskID]
	err := s.write(records)
	if loss, ok := errors.AsType[lossError](err); ok {
		countLost(l.cfg.RunDir, bytes.Count(loss.records, []byte("\n")), err.Error())
	}
	l.logStoreError(p.taskID, s, err)
}

// logStoreError logs a failure to store a task's output, once per reason.
func (l *logger) logStoreError(taskID string, s *sink, err error) {
	reason := ""
	if err != nil {
		reason = err.Error()
	}
	if reason != s.lastLogged && err != nil {
		l.cfg.Log.Error("cannot store task logs", "task", taskID, "err", err)
	}
	s.lastLogged = reason
}

// drop closes and removes a pipe. After a task's last pipe, it marks the log as ended.
func (l *logger) drop(p *pipe) {
	if l.isAt(p) {
		_ = os.Remove(filepath.Join(PipeDir(l.cfg.RunDir), p.name))
	}
	delete(l.pipes, int32(p.fd))
	p.rest = nil // buffered data can no longer be stored
	_ = unix.Close(p.fd)
	s := l.sinks[p.taskID]
	s.pipes--
	if s.pipes > 0 {
		return
	}
	l.taps.end(p.taskID)
	l.lossless.end(p.taskID)
	delete(l.sinks, p.taskID)
	if err := s.end(); err != nil {
		l.cfg.Log.Error("cannot finalize task logs", "task", p.taskID, "err", err)
	}
}

// close leaves the pipes to the next logger. It stores buffered partial lines, which would
// otherwise be lost.
func (l *logger) close() error {
	l.taps.close()
	l.lossless.close()
	for _, p := range l.pipes {
		l.write(p, p.finish(l.out[:0], time.Now()))
		_ = unix.Close(p.fd)
	}
	var errs []error
	for _, s := range l.sinks {
		if s.file != nil {
			errs = append(errs, s.file.Close())
		}
	}
	if l.watch != nil {
		errs = append(errs, l.watch.close())
	}
	for _, fd := range []int{l.epoll, l.event} {
		if fd >= 0 {
			errs = append(errs, unix.Close(fd))
		}
	}
	return errors.Join(errs...)
}
