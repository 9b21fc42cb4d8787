package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// maxRedirects limits the number of consecutive redirects.
const maxRedirects = 3

// finder tries managers until one accepts the session.
type finder struct {
	cfg     Config
	applier *applier
	idle    idleConns
	// redirected, if set, is called for every redirect.
	redirected func()

	silent     string            // the last manager whose attempt or session ended other than by a redirect
	lastLogged map[string]string // the last reason logged, by manager
}

var (
	errNoManager  = errors.New("no known manager address")
	errReregister = errors.New("the node registers again")
)

// round tries each manager once until one accepts the session, and returns when that session ends.
// ok reports whether a manager accepted. err is the result of the session, or of the last attempt.
func (f *finder) round(ctx context.Context) (ok bool, err error) {
	dialing, stopDialing := context.WithCancel(ctx)
	defer stopDialing()
	cfg := f.cfg // copy the config, because disconnect may change f.cfg while an attempt is still running
	connect := func(ctx context.Context, addr string) (*managerStream, error) {
		return dial(ctx, cfg, addr, f.idle.take(addr))
	}
	err = errNoManager
	for a := range staggered(dialing, connectStagger+cfg.slack/2, order(f.cfg.Local, f.silent, f.cfg.Managers()), connect, (*managerStream).close) {
		if ok, err = f.follow(ctx, a, stopDialing); ok {
			return true, err // start a new round, because the managers may have changed
		}
	}
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	return false, err
}

// follow runs a session with the manager that was reached, following its redirects. ok reports whether a manager
// accepted the session. follow calls the callback "settled" as soon as the session is accepted.
func (f *finder) follow(ctx context.Context, a Attempt[*managerStream], settled func()) (ok bool, err error) {
	if h, observes := f.cfg.Handler.(interface{ Unregistered() }); observes {
		defer h.Unregistered()
	}
	for attempts := 1; ; attempts++ {
		if err = a.Err; err == nil {
			c := &connection{managerStream: a.Conn, cfg: f.cfg, applier: f.applier, idle: &f.idle}
			err = c.run(ctx, func() {
				ok = true
				clear(f.lastLogged)
				settled()
			})
			if errors.Is(err, errReregister) {
				a.Conn, a.Err = dial(ctx, f.cfg, a.Addr, f.idle.take(a.Addr))
				continue
			}
			f.stagger(ctx, c.settings)
		}
		f.recordFailure(ctx, a.Addr, err)
		var r redirectError
		if !errors.As(err, &r) {
			if !ok && ctx.Err() == nil && f.cfg.Failed != nil {
				f.cfg.Failed(err)
			}
			return ok, err
		}
		if f.redirected != nil {
			f.redirected()
		}
		if r.leader == "" || r.leader == a.Addr || attempts >= maxRedirects || ctx.Err() != nil {
			return ok, err
		}
		a.Addr = r.leader
		a.Conn, a.Err = dial(ctx, f.cfg, a.Addr, f.idle.take(a.Addr))
	}
}

// stagger delays the worker's next connection attempt by a random time within the reconnect window. The window comes
// from the settings of the last session. The nodes of a large cluster must not all start their handshakes with the next
// leader together. A node that runs a manager is not delayed.
func (f *finder) stagger(ctx context.Context, settings *dispatchpb.Settings) {
	if settings == nil || f.cfg.Local != "" {
		return
	}
	if f.cfg.slack = settings.GetReconnectWindow().AsDuration(); f.cfg.slack > 0 {
		wait.Sleep(ctx, rand.N(f.cfg.slack)) //nolint:gosec // load balancing, not security-sensitive
	}
}

// retryWindow returns the time over which the nodes of a large cluster spread their retries. The window is shorter while
// a connection to a manager is open, because a retry then needs no handshake.
func (f *finder) retryWindow() time.Duration {
	if f.idle.isEmpty() {
		return 2 * f.cfg.slack
	}
	return f.cfg.slack
}

// recordFailure records and logs why this node has no session with the manager.
func (f *finder) recordFailure(ctx context.Context, addr string, err error) {
	if errdefs.IsPermissionDenied(err) && f.cfg.Refused != nil {
		f.cfg.Refused(err)
	}
	level := slog.LevelDebug
	if !errors.As(err, &redirectError{}) {
		f.silent = addr
		if reason := fmt.Sprint(err); reason != f.lastLogged[addr] { // skip repeats
			f.lastLogged[addr], level = reason, slog.LevelInfo
		}
	}
	f.cfg.Log.Log(ctx, level, "session ended", "addr", addr, "err", err)
}

// redirectError is the error for a manager that is not the leader.
type redirectError struct{ leader string }

func (e redirectError) Error() string {
	if e.leader == "" {
		return "there is no leader now"
	}
	return "another manager is the leader: " + e.leader
}
