package logmerge

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	logspb "github.com/muster/muster/proto/logs/v1"
)

const (
	// maxBufferedBytes is how many bytes of lines a source may have buffered before it blocks.
	maxBufferedBytes = 128 << 10
	// batch is the approximate size in bytes of the lines that one Take returns.
	batch = 64 << 10
	// overhead is the size counted for each line in addition to its data.
	overhead = 64
	// forever is the delay that Take returns if only a change in a source can release more lines.
	forever = time.Hour
)

// ErrDropped is returned to a source that was dropped.
var ErrDropped = errors.New("log source was dropped from the merge")

// Merge merges the lines of its sources in time order. Each source adds lines from its own
// goroutine, and one goroutine takes them out.
type Merge struct {
	window  time.Duration
	changed wait.Signal

	mu      sync.Mutex
	sources []*Source
	stopped bool
}

// New returns a merge without sources. With a window of 0, the merge waits until every source has a line
// or has ended.
func New(window time.Duration) *Merge {
	return &Merge{window: window, changed: wait.NewSignal()}
}

// Source delivers lines in time order.
type Source struct {
	merge   *Merge
	space   wait.Signal   // signaled when lines were taken from the buffer
	dropped chan struct{} // closed when the source is dropped

	// The remaining fields are guarded by merge.mu.
	lines []line
	size  int       // total size of lines, in bytes
	empty time.Time // when the buffer became empty
	ended bool
}

type line struct {
	*logspb.LogMessage
	at int64 // the message's time in Unix nanoseconds, which are cheap to compare
	// from is the start of the time window during which the line may be held back. It is normally the line's
	// timestamp. If the clock of the line's node is ahead, the window starts at the line's arrival time instead.
	from time.Time
}

// Join adds a source. The merge waits for it from now on.
func (m *Merge) Join() *Source {
	s := &Source{merge: m, space: wait.NewSignal(), dropped: make(chan struct{}), empty: time.Now()}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		s.drop()
		return s
	}
	m.sources = append(m.sources, s)
	return s
}

// Stop drops all sources, including those that join later.
func (m *Merge) Stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
	for _, s := range m.sources {
		s.drop()
	}
	m.leave()
}

// Changed returns a channel that is signaled when more lines may be available or a source has ended.
func (m *Merge) Changed() <-chan struct{} { return m.changed }

// Put adds lines to a source. It blocks while the source's buffer is full. It fails with ErrDropped
// once the source is dropped, and fails when ctx is done.
func (s *Source) Put(ctx context.Context, messages ...*logspb.LogMessage) error {
	for len(messages) > 0 && !s.add(messages, time.Now()) {
		select {
		case <-s.space:
		case <-s.dropped:
			return ErrDropped
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// add buffers the lines if the source has space for them, and reports whether it did.
func (s *Source) add(messages []*logspb.LogMessage, now time.Time) bool {
	s.merge.mu.Lock()
	defer s.merge.mu.Unlock()
	if s.ended || s.size >= maxBufferedBytes {
		return false
	}
	for _, m := range messages {
		at, from := m.GetAt().AsTime(), now
		if at.Before(now) {
			from = at
		}
		s.lines = append(s.lines, line{m, at.UnixNano(), from})
		s.size += size(m)
	}
	s.merge.changed.Notify()
	return true
}

// Searching signals that a source has no lines yet but is still searching for matching ones. It resets the
// source's idle time, so that the merge keeps waiting for the source.
func (s *Source) Searching() {
	s.merge.mu.Lock()
	defer s.merge.mu.Unlock()
	s.empty = time.Now()
}

// Close marks the end of the source's lines.
func (s *Source) Close() {
	s.merge.mu.Lock()
	defer s.merge.mu.Unlock()
	s.ended = true
	s.merge.leave()
	s.merge.changed.Notify()
}

// Drop stops waiting for a source and discards its lines.
func (s *Source) Drop() {
	s.merge.mu.Lock()
	defer s.merge.mu.Unlock()
	s.drop()
	s.merge.leave()
	s.merge.changed.Notify()
}

func (s *Source) drop() {
	if !s.ended {
		close(s.dropped)
	}
	s.ended, s.lines = true, nil
}

// Silent reports whether the source is still open and its buffer has been empty for at least d.
func (s *Source) Silent(now time.Time, d time.Duration) bool {
	s.merge.mu.Lock()
	defer s.merge.mu.Unlock()
	return !s.ended && s.silent(now, d)
}

func (s *Source) silent(now time.Time, d time.Duration) bool {
	return len(s.lines) == 0 && now.Sub(s.empty) >= d
}

// Quiet reports whether the buffer of every source has been empty for at least d.
func (m *Merge) Quiet(now time.Time, d time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !slices.ContainsFunc(m.sources, func(s *Source) bool { return !s.silent(now, d) })
}

// Done reports whether every source has ended and all lines are taken.
func (m *Merge) Done() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.sources) == 0
}

// Take returns the next lines, at most about 64 KiB of them. It also returns the delay after which more
// lines may be released even if no source changes.
func (m *Merge) Take(now time.Time) (lines []*logspb.LogMessage, delay time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for taken := 0; taken < batch; {
		first := m.first()
		if first == nil {
			return lines, forever
		}
		if delay = m.holdDelay(first.lines[0], now); delay > 0 {
			return lines, delay
		}
		lines = append(lines, first.pop(now))
		taken += size(lines[len(lines)-1])
		if len(first.lines) == 0 {
			m.leave()
		}
	}
	return lines, 0
}

// first returns the source with the earliest line, or nil if there are no lines. On a tie, the source
// that joined first wins.
func (m *Merge) first() (first *Source) {
	for _, s := range m.sources {
		if len(s.lines) > 0 && (first == nil || s.lines[0].at < first.lines[0].at) {
			first = s
		}
	}
	return first
}

// holdDelay returns how long to hold back the earliest line, because an empty source may still deliver
// an earlier one.
func (m *Merge) holdDelay(l line, now time.Time) (delay time.Duration) {
	for _, s := range m.sources {
		switch {
		case len(s.lines) > 0:
		case m.window == 0:
			return forever
		default:
			delay = max(delay, s.empty.Add(m.window).Sub(now), l.from.Add(m.window).Sub(now))
		}
	}
	return delay
}

func (s *Source) pop(now time.Time) *logspb.LogMessage {
	m := s.lines[0].LogMessage
	s.lines[0] = line{}
	s.lines, s.size = s.lines[1:], s.size-size(m)
	if len(s.lines) == 0 {
		s.empty = now
	}
	if s.size < maxBufferedBytes/2 { // wait until the buffer is half empty: waking the source for every line is too expensive
		s.space.Notify()
	}
	return m
}

// leave removes the sources that have ended and whose lines are taken.
func (m *Merge) leave() {
	m.sources = slices.DeleteFunc(m.sources, func(s *Source) bool { return s.ended && len(s.lines) == 0 })
}

func size(m *logspb.LogMessage) int {
	n := len(m.GetData()) + overhead
	for name, value := range m.GetAttrs() {
		n += len(name) + len(value)
	}
	return n
}
