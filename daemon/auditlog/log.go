// Package auditlog implements the audit log of one node: it records incoming calls, writes the
// records to files without blocking callers, and reads them back. See DESIGN.md.
//
// Workers also receive calls, so the log is here and not in package manager.
package auditlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/id"
)

// Limits for the size of a log on disk, in bytes.
const (
	MinSize     = 16 << 20
	DefaultSize = 256 << 20
	MaxSize     = 16 << 30
)

const (
	// maxQueued limits the bytes queued for the disk per series.
	maxQueued = 4 << 20
	// retryPeriod is the delay after a failed write.
	retryPeriod = time.Second
	// flushTimeout is how long a reader or a stopping daemon waits for the disk.
	flushTimeout = 2 * time.Second
)

// A log is divided into these series, by kind of record. Each series has its own files, queue and share of the size
// limit, so that records of one kind never evict records of another.
const (
	changes               = "changes"   // committed changes
	calls                 = "calls"     // other successful calls by users
	copies                = "copies"    // copies of other nodes' calls and denials
	rejectionsSeries      = "refusals"  // denied or failed calls by users
	workers               = "workers"   // calls by workers
	unauthenticatedSeries = "strangers" // rejected calls by unauthenticated clients
	excess                = "excess"    // records over their caller's quota in another series
)

var errSlow = errors.New("the disk is not responding")

// series holds the files and the write queue of one series.
type series struct {
	files files

	// Guarded by Log.mu.
	queue   [][]byte // lines
	queued  int      // total bytes in queue
	lost    uint64   // records dropped since lostAt because the queue was full
	lostAt  time.Time
	failure error           // error from the last write
	applied *auditpb.Record // newest record created from a raft log entry
	allowed callerQuota
}

// Log is the audit log of one node. Its methods may be called concurrently.
type Log struct {
	node   string
	log    *slog.Logger
	series []*series
	wake   wait.Signal
	write  func(files, [][]byte) (int, error) // files.append, except in tests

	mu             sync.Mutex
	taken, written uint64        // line counts
	changed        chan struct{} // closed after each write pass over all series
}

// New returns the log in dir for the node with the given host name. The log uses at most about size
// bytes, or DefaultSize if size is 0. It touches no file until it is used.
func New(dir, node string, size int64, log *slog.Logger) *Log {
	l := &Log{node: node, log: log, wake: wait.NewSignal(), write: files.append, changed: make(chan struct{})}
	for _, s := range []struct {
		name       string
		sixteenths int64
	}{{changes, 4}, {calls, 3}, {copies, 2}, {rejectionsSeries, 2}, {excess, 3}, {workers, 1}, {unauthenticatedSeries, 1}} {
		l.series = append(l.series, &series{files: files{dir: dir, name: s.name, limit: cmp.Or(size, DefaultSize) / 16 * s.sixteenths}})
	}
	for _, name := range []string{changes, calls, copies, rejectionsSeries} {
		s := l.named(name)
		s.allowed.each = s.files.limit / quotaParts
	}
	return l
}

func (l *Log) named(name string) *series {
	return l.series[slices.IndexFunc(l.series, func(s *series) bool { return s.files.name == name })]
}

// Applying returns a function that receives the records of each raft log entry that a manager applies. The function
// never blocks. It skips entries that are already in the audit log, and the copies of this node's own records.
func (l *Log) Applying(ctx context.Context) func([]*auditpb.Record) {
	for _, name := range []string{changes, copies} {
		s := l.named(name)
		_, last, err := s.files.tail(ctx, 1, func(r *auditpb.Record) bool { return r.GetIndex() > 0 })
		if err != nil {
			l.log.WarnContext(ctx, "the audit log may contain duplicate records", "err", err)
		}
		l.mu.Lock()
		// Ignore the last record if its timestamp is in the future. Otherwise, after the node joins another cluster,
		// all entries of the new cluster would look older than the record, and would be skipped.
		if s.applied = cmp.Or(s.applied, last); commitTime(s.applied).After(time.Now()) {
			s.applied = nil
		}
		l.mu.Unlock()
	}
	return func(records []*auditpb.Record) {
		name, last := changes, records[len(records)-1]
		if last.GetCopiedAt() != nil {
			name = copies
		}
		if (name == changes || last.GetNode() != l.node) && l.advance(l.named(name), last) {
			for _, r := range records {
				l.add(name, r)
			}
		}
	}
}

// advance reports whether r belongs to a raft entry that is not in s yet. An entry with a lower index but a later time
// is new: the cluster was restored or is a different cluster.
func (l *Log) advance(s *series, r *auditpb.Record) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.GetIndex() <= s.applied.GetIndex() && !commitTime(r).After(commitTime(s.applied)) {
		return false
	}
	s.applied = r
	return true
}

// commitTime returns the time of the entry from which r was created.
func commitTime(r *auditpb.Record) time.Time { return cmp.Or(r.GetCopiedAt(), r.GetTime()).AsTime() }

// add queues a record that has passed through [audit.Bound], or counts it as lost. A record over its caller's quota
// goes to the excess series instead of the named one.
func (l *Log) add(name string, r *auditpb.Record) {
	s := l.named(name)
	line, err := encode(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !s.allowed.take(r, len(line)) {
		s = l.named(excess)
	}
	// After one record is lost, drop all records until the gap record is queued, so that the gap record takes the place
	// of the missing records.
	if err == nil && s.lost == 0 && s.queued+len(line) <= maxQueued {
		l.enqueue(s, line)
	} else if s.lost++; s.lost == 1 {
		s.lostAt = time.Now()
	}
	l.wake.Notify()
}

// enqueue requires l.mu to be held.
func (l *Log) enqueue(s *series, line []byte) {
	s.queue, s.queued = append(s.queue, line), s.queued+len(line)
	l.taken++
}

// gap returns a gap record, which reports how many records were lost since the given time.
func (l *Log) gap(from time.Time, lost uint64, reason string) *auditpb.Record {
	return &auditpb.Record{Time: timestamppb.New(from), Id: id.New(), Node: l.node, Result: audit.Gap, Lost: lost, Error: reason}
}

// run writes records until ctx is done. It then flushes the remaining records, unless the disk
// hangs.
func (l *Log) run(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			wake, retry := l.wake, (<-chan time.Time)(nil)
			if !l.writeAll(ctx) {
				wake, retry = nil, time.After(retryPeriod)
			}
			select {
			case <-wake:
			case <-retry:
			case <-ctx.Done():
			}
		}
		l.writeAll(ctx)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(flushTimeout):
	}
	if err := l.backlog(); err != nil {
		l.log.ErrorContext(ctx, "audit records were lost", "err", err)
	}
}

// writeAll writes all queued records and reports whether every write succeeded.
func (l *Log) writeAll(ctx context.Context) (ok bool) {
	ok = true
	for _, s := range l.series {
		ok = l.writeQueue(ctx, s) && l.writeGap(ctx, s) && ok
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.changed = make(chan struct{})
	return ok
}

// writeQueue writes the queued lines of s. Lines that it cannot write stay queued for the next attempt.
func (l *Log) writeQueue(ctx context.Context, s *series) (ok bool) {
	l.mu.Lock()
	lines, failed := s.queue, s.failure != nil
	l.mu.Unlock()
	if len(lines) == 0 {
		return true
	}
	n, err := l.write(s.files, lines)
	if err != nil && !failed {
		l.log.ErrorContext(ctx, "cannot write the audit log", "err", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range lines[:n] {
		s.queued -= len(line)
	}
	s.queue, s.failure = slices.Clone(s.queue[n:]), err
	l.written += uint64(n)
	return err == nil
}

// writeGap records the number of lost records once the disk works again.
func (l *Log) writeGap(ctx context.Context, s *series) (ok bool) {
	l.mu.Lock()
	lost := s.lost
	if lost > 0 {
		reason := fmt.Sprintf("the disk was full or too slow for %s until %s", s.files.name, time.Now().UTC().Format(time.RFC3339))
		line, _ := encode(l.gap(s.lostAt, lost, reason)) // cannot fail: the record contains no external input
		l.enqueue(s, line)
		s.lost = 0
	}
	l.mu.Unlock()
	if lost == 0 {
		return true
	}
	l.log.ErrorContext(ctx, "the audit log has a gap", "series", s.files.name, "lost", lost)
	return l.writeQueue(ctx, s)
}

// progress returns how many lines were queued and written, and a channel that is closed
// when more may have been written.
func (l *Log) progress() (taken, written uint64, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.taken, l.written, l.changed
}

// flush waits until all records queued so far are written. On timeout, the error gives the cause.
func (l *Log) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	for taken, written, changed := l.progress(); written < taken; _, written, changed = l.progress() {
		select {
		case <-changed:
		case <-ctx.Done():
			return l.backlog()
		}
	}
	return nil
}

// backlog returns an error that describes the unwritten records, or nil if there are none.
func (l *Log) backlog() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	missing, cause := l.taken-l.written, errSlow
	for _, s := range l.series {
		missing, cause = missing+s.lost, cmp.Or(s.failure, cause)
	}
	if missing == 0 {
		return nil
	}
	return fmt.Errorf("%d of the newest records have not been written: %w", missing, cause)
}
