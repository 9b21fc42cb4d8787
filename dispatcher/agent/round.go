package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/containerd/errdefs"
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

	silent string            // the last manager that did not respond
	told   map[string]string // the last reason logged, by manager
}

var errNoManager = errors.New("no known manager address")

// round tries each manager once until one accepts the session, and returns when that session ends.
// ok reports whether a manager accepted. err is the result of the session, or of the last attempt.
func (f *finder) round(ctx context.Context) (ok bool, err error) {
	dialing, settle := context.WithCancel(ctx)
	defer settle()
	cfg := f.cfg // copy: an attempt may outlast the round, and disconnect changes f.cfg
	connect := func(ctx context.Context, addr string) (*managerStream, error) {
		return dial(ctx, cfg, addr, f.idle.take(addr))
	}
	err = errNoManager
	for a := range Beside(dialing, order(f.cfg.Local, f.silent, f.cfg.Managers()), connect, (*managerStream).close) {
		if ok, err = f.follow(ctx, a, settle); ok {
			return true, err // start a new round, because the managers may have changed
		}
	}
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	return false, err
}

// follow runs a session with the manager that was reached, following its redirects. ok reports whether
// a manager accepted the session. The settled callback is called when that happens.
func (f *finder) follow(ctx context.Context, a Attempt[*managerStream], settled func()) (ok bool, err error) {
	for asked := 1; ; asked++ {
		if err = a.Err; err == nil {
			c := &connection{managerStream: a.Conn, cfg: f.cfg, applier: f.applier, idle: &f.idle}
			err = c.run(ctx, func() {
				ok = true
				clear(f.told)
				settled()
			})
		}
		f.ended(ctx, a.Addr, err)
		var r redirected
		if !errors.As(err, &r) {
			if !ok && ctx.Err() == nil && f.cfg.Failed != nil {
				f.cfg.Failed(err)
			}
			return ok, err
		}
		if f.redirected != nil {
			f.redirected()
		}
		if r.leader == "" || r.leader == a.Addr || asked == maxRedirects || ctx.Err() != nil {
			return ok, err
		}
		a.Addr = r.leader
		a.Conn, a.Err = dial(ctx, f.cfg, a.Addr, f.idle.take(a.Addr))
	}
}

// ended records and logs why this node has no session with the manager.
func (f *finder) ended(ctx context.Context, addr string, err error) {
	if errdefs.IsPermissionDenied(err) && f.cfg.Refused != nil {
		f.cfg.Refused(err)
	}
	level := slog.LevelDebug
	if !errors.As(err, &redirected{}) {
		f.silent = addr
		if reason := fmt.Sprint(err); reason != f.told[addr] { // skip repeats
			f.told[addr], level = reason, slog.LevelInfo
		}
	}
	f.cfg.Log.Log(ctx, level, "session ended", "addr", addr, "err", err)
}

// redirected is the error for a manager that is not the leader.
type redirected struct{ leader string }

func (e redirected) Error() string {
	if e.leader == "" {
		return "there is no leader now"
	}
	return "another manager is the leader: " + e.leader
}
