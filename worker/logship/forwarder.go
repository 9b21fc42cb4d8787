package logship

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/worker/logship/driver"
	"github.com/muster/muster/worker/tasklog"
)

const (
	// batchDelay is the delay after a batch that was not full. Without the delay, a container that logs steadily would
	// cause one request per line.
	batchDelay = 100 * time.Millisecond
	// maxRetryWait is the maximum backoff, unless the initial backoff is longer.
	maxRetryWait = 5 * time.Second
	// maxRetryAfter limits the delay that a receiver may request, because the log files keep rotating during the delay,
	// which can delete unsent lines.
	maxRetryAfter = time.Minute
	// stopGrace is how long an in-flight batch may take when the daemon stops. An interrupted batch
	// is sent again.
	stopGrace = time.Second
)

// Reasons why lines are dropped.
const (
	rotated   = "the log files were rotated before they were delivered"
	rejected  = "the receiver rejected them"
	abandoned = "their task was removed and the receiver did not accept them in time"
)

// forwarder ships the log of one container.
type forwarder struct {
	source driver.Source
	cfg    logdriver.Config
	driver driver.Driver
	dir    string
	reader *tasklog.Reader
	health *health
	// removed is closed when the container is removed, after deadline and size are set.
	removed chan struct{}
	// deadline is when delivery is abandoned. size is the size of the log files, in bytes.
	deadline time.Time
	size     int64

	// The remaining fields are owned by run.
	done    checkpoint
	unsaved bool // the last attempt to save the checkpoint failed
	// portion is the maximum number of lines per send. It is halved when the receiver cannot handle that many, and
	// grows by one after each successful send of a full portion.
	portion int
}

// run ships lines until ctx is done, or until the container is removed and its log is no longer needed. It returns true
// if the log is no longer needed.
func (f *forwarder) run(ctx context.Context) (finished bool) {
	defer f.driver.Close()
	shipping, giveUp := context.WithCancel(ctx)
	defer giveUp()
	present, gone := context.WithCancel(shipping)
	defer gone()
	go func() {
		select {
		case <-f.removed:
			gone()
			wait.Sleep(shipping, time.Until(f.deadline))
			giveUp()
		case <-shipping.Done():
		}
	}()
	if f.retry(shipping, func() error { return f.follow(shipping, present) }) == nil {
		return true
	}
	if ctx.Err() != nil {
		return false
	}
	f.abandon()
	return true
}

func (f *forwarder) isRemoved() bool {
	select {
	case <-f.removed:
		return true
	default:
		return false
	}
}

// follow ships lines, and returns nil once the container is removed and all lines are delivered. The context named
// "present" is done when ctx is done or the container is removed.
func (f *forwarder) follow(ctx, present context.Context) error {
	cursor := f.reader.Cursor(f.source.ID, f.done.At)
	defer cursor.Close()
	for {
		removed := f.isRemoved() // check before reading, so that the last lines are read
		if err := ctx.Err(); err != nil {
			return err
		}
		batch, err := cursor.Next()
		if err != nil {
			return err
		}
		f.health.clear(f.source)
		switch {
		case batch.End != f.done.At:
			err = f.deliver(ctx, batch)
		case !batch.Idle:
			err = cursor.Wait(ctx)
		case removed:
			return nil
		default: // disconnect but keep waiting, because the container may still start or restart
			f.driver.Close()
			err = cursor.Wait(present)
		}
		if err != nil {
			return err
		}
	}
}

// deliver sends a batch, retrying until the receiver has it, and advances the checkpoint.
func (f *forwarder) deliver(ctx context.Context, batch tasklog.Batch) error {
	lines, next := f.done.advance(f.source.ID, batch)
	if batch.Missed > 0 {
		notice := driver.Line{At: time.Now(), Stderr: true, Text: fmt.Appendf(nil, "muster: %d lines dropped: %s", batch.Missed, rotated)}
		if len(lines) > 0 {
			notice.At = lines[0].At
		}
		lines = slices.Insert(lines, 0, notice)
	}
	for len(lines) > 0 {
		err := f.retry(ctx, func() (err error) {
			lines, err = f.send(ctx, lines)
			return err
		})
		if err != nil {
			return err
		}
	}
	f.health.drop(f.source, batch.Missed, rotated, "")
	f.done = next
	err := next.save(f.dir)
	if err != nil && !f.unsaved {
		f.health.log.WarnContext(ctx, "cannot record which lines were delivered: a restart repeats them", "container", f.source.Name, "err", err)
	}
	f.unsaved = err != nil
	if len(batch.Messages) > 0 && !batch.More && !batch.Idle {
		wait.Sleep(ctx, batchDelay)
	}
	return nil
}

// send makes one attempt and returns the remaining lines. Undeliverable lines are dropped, so that
// they do not block the rest.
func (f *forwarder) send(ctx context.Context, lines []driver.Line) ([]driver.Line, error) {
	sending, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		wait.Sleep(sending, stopGrace)
		cancel()
	})()
	n := min(len(lines), f.portion)
	err := f.driver.Send(sending, lines[:n])
	switch rejection, isRejected := errors.AsType[*driver.RejectedError](err); {
	case isRejected && rejection.TooLarge && n > 1:
		f.portion = n / 2
		return lines, nil
	case isRejected:
		f.health.drop(f.source, uint64(rejection.Lines), rejected, rejection.Reason)
	case errors.Is(err, context.DeadlineExceeded):
		f.portion = max(1, n/2)
		return lines, err
	case err != nil:
		return lines, err
	}
	f.portion = max(f.portion, n+1)
	return lines[n:], nil
}

// retry calls attempt until it succeeds or ctx is done, and reports its failures.
func (f *forwarder) retry(ctx context.Context, attempt func() error) error {
	b := wait.Jittered(f.cfg.RetryWait, max(f.cfg.RetryWait, maxRetryWait))
	for ctx.Err() == nil {
		err := attempt()
		if err == nil {
			f.health.clear(f.source)
			return nil
		}
		if ctx.Err() == nil {
			f.health.fail(f.source, describe(f.cfg, err))
		}
		delay := b.Next()
		if status, ok := errors.AsType[*driver.StatusError](err); ok {
			// Add Retry-After to the backoff instead of replacing the backoff. The backoff's jitter keeps containers
			// from retrying together.
			delay += min(status.RetryAfter, maxRetryAfter)
		}
		wait.Sleep(ctx, delay)
	}
	return ctx.Err()
}

// abandon counts the lines that were not delivered as dropped.
func (f *forwarder) abandon() {
	cursor := f.reader.Cursor(f.source.ID, f.done.At)
	defer cursor.Close()
	var lines uint64
	for more := true; more; {
		batch, _ := cursor.Next() // unreadable lines cannot be counted
		lines, more = lines+batch.Missed+uint64(len(batch.Messages)), batch.More
	}
	f.health.clear(f.source)
	f.health.drop(f.source, lines, abandoned, "")
}
