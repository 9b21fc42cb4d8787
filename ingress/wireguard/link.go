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
)

const (
	// resync is how often the device is looked at if nothing is noticed.
	resync = 30 * time.Second
	// How long to wait before trying again what failed.
	minRetry = 50 * time.Millisecond
	maxRetry = 10 * time.Second
	// patience is how long the device may be other than it should before anybody
	// is told: a process in the place of the kernel is started again faster.
	patience = 3 * time.Second
)

// Config of a Link.
type Config struct {
	// Netns is the path of the network namespace to work in; empty for that of the
	// process.
	Netns string
	// Key is the node's private key.
	Key Key
	// Name is given to [Serve] where the kernel has no WireGuard.
	Name string
	// Serve is called with whether a process that runs [Serve] is needed, again and
	// again. It must not block. Where it is nil there is none.
	Serve func(needed bool)
	Log   *slog.Logger
}

// Link keeps a node's device as it should be.
type Link struct {
	cfg  Config
	due  chan struct{}   // holds one token when the device has to be looked at
	told map[Key]Peer    // the peers that the device was given last; of apply alone
	met  map[Key]meeting // how it has got on with each of these; of apply alone

	mu     sync.Mutex
	want   *Want
	asked  bool          // want was set: until then the device stays as the last daemon left it
	made   *Want         // that the device is as, nil while it is other than any
	err    error         // why it is not as wanted
	began  time.Time     // when that was first so
	logged string        // the last reason that was logged
	silent []Key         // peers that do not answer
	greets bool          // peers are new, and have not answered yet
	turned chan struct{} // closed when made or err is another
}

// New returns a link that does nothing until it is run.
func New(cfg Config) *Link {
	if cfg.Serve == nil {
		cfg.Serve = func(bool) {}
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return &Link{cfg: cfg, due: make(chan struct{}, 1), turned: make(chan struct{})}
}

// Set says what the device should be from now on, nil for none. It does not wait.
func (l *Link) Set(w *Want) {
	l.mu.Lock()
	same := l.asked && reflect.DeepEqual(l.want, w)
	if !same {
		l.want, l.asked = w, true
	}
	l.mu.Unlock()
	if !same {
		l.Look()
	}
}

// Look says that somebody may have changed the device.
func (l *Link) Look() {
	select {
	case l.due <- struct{}{}:
	default:
	}
}

// Run makes the device what was last set until ctx is done. The device stays.
func (l *Link) Run(ctx context.Context) {
	var retry time.Duration
	for ctx.Err() == nil {
		wait := resync
		if err := l.try(ctx); err != nil {
			retry = min(max(2*retry, minRetry), maxRetry)
			wait = retry
		} else {
			retry = 0
			if l.isGreeting() {
				wait = minGreeting
			}
		}
		select {
		case <-ctx.Done():
		case <-l.due:
		case <-time.After(wait):
		}
	}
}

// try makes the device what was last set. A process that serves it may hang: this
// waits for it, and tells.
func (l *Link) try(ctx context.Context) error {
	l.mu.Lock()
	w, asked := l.want, l.asked
	l.mu.Unlock()
	if !asked {
		return nil
	}
	done := make(chan error, 1)
	go func() { done <- l.apply(w) }()
	late := time.After(patience)
	for {
		select {
		case err := <-done:
			l.turn(ctx, w, err)
			return err
		case <-late:
			l.turn(ctx, w, fmt.Errorf("device %s does not answer: %w", Device, errdefs.ErrUnavailable))
		case <-ctx.Done():
			select { // else it could make the device after Remove
			case err := <-done:
				return errors.Join(ctx.Err(), err)
			case <-time.After(patience):
				return ctx.Err()
			}
		}
	}
}

// turn notes what came of making the device as w.
func (l *Link) turn(ctx context.Context, w *Want, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.made == w && l.err == nil {
		return
	}
	if err != nil && l.err == nil {
		l.began = time.Now()
	}
	if err != nil && time.Since(l.began) >= patience && err.Error() != l.logged { // not the same again
		l.logged = err.Error()
		l.cfg.Log.WarnContext(ctx, "encrypted traffic waits", "err", err)
	}
	l.made, l.err = w, err
	if err != nil {
		l.made = nil
	} else {
		l.logged = ""
	}
	close(l.turned)
	l.turned = make(chan struct{})
}

// Trouble returns why the device is not as it should be, if that is so for longer
// than it takes to make it.
func (l *Link) Trouble() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil || time.Since(l.began) < patience {
		return nil
	}
	return l.err
}

func (l *Link) isGreeting() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.greets
}

// Silent returns the peers that did not answer for longer than they may, as of some
// 30 s ago at most.
func (l *Link) Silent() []Key {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.silent
}

// Ready waits until the device is as it should be. It returns why it is not when
// ctx is done before.
func (l *Link) Ready(ctx context.Context) error {
	for {
		l.mu.Lock()
		ready, err, turned := l.want != nil && l.made == l.want, l.err, l.turned
		l.mu.Unlock()
		if ready {
			return nil
		}
		select {
		case <-turned:
		case <-ctx.Done():
			return cmp.Or(err, ctx.Err())
		}
	}
}

// Remove takes the device away, unless a process serves it, with which it goes. It
// must not be called while Run runs.
func (l *Link) Remove() error { return l.apply(nil) }
