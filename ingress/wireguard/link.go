package wireguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
)

const (
	// resync is the interval at which the device is checked when there are no events.
	resync = 30 * time.Second
	// Backoff limits for retries after a failure.
	minRetry = 50 * time.Millisecond
	maxRetry = 10 * time.Second
	// reportDelay is how long the device may differ from the desired state before the difference is reported. A restart
	// of the userspace process takes less time, and so is not reported.
	reportDelay = 3 * time.Second
)

// Config configures a Link.
type Config struct {
	// Netns is the path of the network namespace to work in; empty for the process's namespace.
	Netns string
	// Key is the node's private key.
	Key Key
	// Name is the name that is passed to [Serve] if the kernel has no WireGuard. It selects the configuration socket.
	Name string
	// Serve is called repeatedly. Its argument specifies whether a userspace process that runs [Serve] is needed. The
	// callback must not block. If the callback is nil, no such process is available.
	Serve func(needed bool)
	Log   *slog.Logger
}

// Link keeps a node's WireGuard device in the desired state.
type Link struct {
	cfg        Config
	due        wait.Signal            // holds one token when the device must be checked
	configured map[Key]Peer           // peers last configured; used only by apply
	attempts   map[Key]handshakeState // handshake state of these peers; used only by apply

	mu              sync.Mutex
	want            *Want
	hasWant         bool          // want was set; until then the previous daemon's device is kept
	applied         *Want         // state that the device matches, or nil
	err             error         // why the device differs from want
	differsSince    time.Time     // when it started to differ
	logged          string        // last error logged
	silent          []Key         // unresponsive peers
	awaitsHandshake bool          // new peers have not responded yet
	changed         chan struct{} // closed when applied or err changes
}

// New returns a link that does nothing until it is run.
func New(cfg Config) *Link {
	if cfg.Serve == nil {
		cfg.Serve = func(bool) {}
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return &Link{cfg: cfg, due: wait.NewSignal(), changed: make(chan struct{})}
}

// Set sets the desired state of the device; nil means no device. It does not block.
func (l *Link) Set(w *Want) {
	l.mu.Lock()
	same := l.hasWant && reflect.DeepEqual(l.want, w)
	if !same {
		l.want, l.hasWant = w, true
	}
	l.mu.Unlock()
	if !same {
		l.Look()
	}
}

// Look schedules a check of the device, which may have been changed externally.
func (l *Link) Look() {
	l.due.Notify()
}

// Run reconciles the device with the desired state until ctx is done. It leaves the device in
// place.
func (l *Link) Run(ctx context.Context) {
	var retry time.Duration
	for ctx.Err() == nil {
		delay := resync
		if err := l.try(ctx); err != nil {
			retry = wait.Double(retry, minRetry, maxRetry)
			delay = retry
		} else {
			retry = 0
			if l.isAwaitingHandshake() {
				delay = minHandshakeRetry
			}
		}
		select {
		case <-ctx.Done():
		case <-l.due:
		case <-time.After(delay):
		}
	}
}

// try applies the latest desired state. If the userspace process hangs, try reports the hang and keeps waiting.
func (l *Link) try(ctx context.Context) error {
	l.mu.Lock()
	w, hasWant := l.want, l.hasWant
	l.mu.Unlock()
	if !hasWant {
		return nil
	}
	done := make(chan error, 1)
	go func() { done <- l.apply(w) }()
	late := time.After(reportDelay)
	for {
		select {
		case err := <-done:
			l.recordResult(ctx, w, err)
			return err
		case <-late:
			l.recordResult(ctx, w, fmt.Errorf("device %s is not responding: %w", Device, errdefs.ErrUnavailable))
		case <-ctx.Done():
			// Wait for apply to finish. Otherwise it could create the device after the caller has called Remove.
			select {
			case err := <-done:
				return errors.Join(ctx.Err(), err)
			case <-time.After(reportDelay):
				return ctx.Err()
			}
		}
	}
}

// recordResult records the result of applying w.
func (l *Link) recordResult(ctx context.Context, w *Want, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.applied == w && l.err == nil {
		return
	}
	if err != nil && l.err == nil {
		l.differsSince = time.Now()
	}
	if err != nil && time.Since(l.differsSince) >= reportDelay && err.Error() != l.logged { // do not repeat the same error
		l.logged = err.Error()
		l.cfg.Log.WarnContext(ctx, "encrypted traffic is blocked until WireGuard is ready", "err", err)
	}
	l.applied, l.err = w, err
	if err != nil {
		l.applied = nil
	} else {
		l.logged = ""
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

// Trouble returns the reason why the device differs from the desired state. It returns nil until the difference has
// lasted longer than a normal setup.
func (l *Link) Trouble() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil || time.Since(l.differsSince) < reportDelay {
		return nil
	}
	return l.err
}

func (l *Link) isAwaitingHandshake() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.awaitsHandshake
}

// Silent returns the peers that have not responded within the timeout. The result is at most about
// 30 s old.
func (l *Link) Silent() []Key {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.silent
}

// Ready waits until the device is in the desired state. If ctx is done first, it returns the reason
// why the device is not ready.
func (l *Link) Ready(ctx context.Context) error {
	for {
		l.mu.Lock()
		ready, err, changed := l.want != nil && l.applied == l.want, l.err, l.changed
		l.mu.Unlock()
		if ready {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return cmp.Or(err, ctx.Err())
		}
	}
}

// Remove deletes a kernel device. A userspace device disappears with its process. Remove must not
// be called while Run is running.
func (l *Link) Remove() error { return l.apply(nil) }
