package dns

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/dns/upstream"
)

// listen creates the socket at path. If another resolver listens there, listen replaces its socket. The
// other resolver keeps its open connections, and this process receives the new ones.
func listen(ctx context.Context, path string) (net.Listener, error) {
	draft := fmt.Sprintf("%s.%d", path, os.Getpid())
	if err := os.Remove(draft); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("listen on the control socket: %w", err)
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "unix", draft)
	if err != nil {
		return nil, fmt.Errorf("listen on the control socket: %w", err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) //nolint:forcetypeassert // always a UnixListener; another resolver may own the path at close
	if err := errors.Join(os.Chmod(draft, 0o600), os.Rename(draft, path)); err != nil {
		return nil, errors.Join(fmt.Errorf("listen on the control socket: %w", err), l.Close())
	}
	return l, nil
}

// join registers this process as one of the resolvers that use the socket, until leave is called. join reports whether
// other resolvers are registered.
func join(socket string) (others bool, leave func() error, err error) {
	f, err := os.OpenFile(socket+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return false, nil, fmt.Errorf("check for other resolvers: %w", err)
	}
	fd := int(f.Fd())
	if err = unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		others, err = true, nil
	}
	if err == nil {
		err = unix.Flock(fd, unix.LOCK_SH)
	}
	if err != nil {
		return false, nil, errors.Join(fmt.Errorf("check for other resolvers: %w", err), f.Close())
	}
	return others, f.Close, nil
}

// serve receives the table from the most recently connected daemon, until ctx is done and the
// listener is closed. Without a daemon, it keeps the table and continues to monitor the clients'
// namespaces.
func (r *resolver) serve(ctx context.Context, l net.Listener) {
	var running sync.WaitGroup
	defer running.Wait()
	conns := make(chan net.Conn)
	running.Go(func() {
		defer close(conns)
		for {
			conn, err := l.Accept()
			if err != nil {
				if ctx.Err() == nil {
					r.cfg.Log.Error("cannot accept connections on the control socket", "err", err)
				}
				return
			}
			select {
			case conns <- conn:
			case <-ctx.Done():
				_ = conn.Close()
			}
		}
	})
	var current *daemonConn
	ticker := time.NewTicker(reconcileInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			current.close()
			return
		case conn, ok := <-conns:
			if !ok {
				current.close()
				<-ctx.Done()
				return
			}
			current.close()
			current = r.handshake(conn)
		case u := <-current.updates():
			r.apply(ctx, current, u)
		case <-ticker.C:
			if r.hasTable {
				current.report(r.listeners.reconcile(r.table.Load()), r.others.Outage(ctx), r.count.stats())
			}
		}
	}
}

// apply applies an update, or one part of a multi-part update. Normally the new names take effect first, and then the
// listeners of new clients open. While the first table is still arriving, the listeners open immediately instead, so
// that early queries are not lost but wait in the sockets for the table.
func (r *resolver) apply(ctx context.Context, from *daemonConn, u *names.Update) {
	if from.draft == nil {
		from.draft, from.parts = r.table.Load(), names.Update{}
	}
	t, err := from.draft.Apply(u)
	if err != nil {
		r.cfg.Log.Error("the daemon's DNS table has invalid entries: skipping them", "err", err)
	}
	from.draft = t
	from.parts.Whole = from.parts.Whole || u.Whole
	from.parts.Clients = append(from.parts.Clients, u.Clients...)
	from.parts.GoneClients = append(from.parts.GoneClients, u.GoneClients...)
	if u.More {
		if !r.hasTable && len(u.Clients) > 0 {
			r.listeners.update(t, u)
		}
		return
	}
	r.table.Store(t)
	problems := r.listeners.update(t, &from.parts)
	from.draft = nil
	if !r.hasTable {
		r.hasTable = true
		close(r.known)
	}
	from.lastStatus.Updates++
	from.lastStatus.Index = t.Index()
	from.sendStatus(problems, r.others.Outage(ctx), r.count.stats())
}

// daemonConn is the connection to a daemon. nil means no connection.
type daemonConn struct {
	conn       net.Conn
	got        chan *names.Update
	done       chan struct{}
	lastStatus status // the last status sent
	// draft is the table of a multi-part update in progress. The parts field accumulates that update's client changes.
	draft *names.Table
	parts names.Update
}

// handshake sends the hello to a daemon and reads its updates.
func (r *resolver) handshake(conn net.Conn) *daemonConn {
	t := &daemonConn{conn: conn, got: make(chan *names.Update), done: make(chan struct{})}
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	if err := write(conn, hello{Format: Format, Pid: os.Getpid(), Keeps: true}); err != nil {
		r.cfg.Log.Warn("cannot send the handshake to the daemon", "err", err)
	}
	go func() {
		in := bufio.NewReader(conn)
		for {
			u := new(names.Update)
			if err := read(in, u); err != nil {
				_ = conn.Close() // the daemon reconnects
				return
			}
			select {
			case t.got <- u:
			case <-t.done:
				return
			}
		}
	}()
	return t
}

func (t *daemonConn) updates() <-chan *names.Update {
	if t == nil {
		return nil
	}
	return t.got
}

// report sends the client errors, the outage and the counters to the daemon, if any
// of them changed.
func (t *daemonConn) report(problems map[string]string, outage upstream.Outage, stats Stats) {
	if t != nil && t.lastStatus.Updates > 0 && (!maps.Equal(t.lastStatus.Trouble, problems) || t.lastStatus.Outage != outage || t.lastStatus.Stats != stats) {
		t.sendStatus(problems, outage, stats)
	}
}

// sendStatus sends the current status to the daemon. If the daemon does not read the status in time, sendStatus closes
// the connection.
func (t *daemonConn) sendStatus(problems map[string]string, outage upstream.Outage, stats Stats) {
	t.lastStatus.Trouble, t.lastStatus.Outage, t.lastStatus.Stats = problems, outage, stats
	_ = t.conn.SetWriteDeadline(time.Now().Add(time.Second))
	if err := write(t.conn, t.lastStatus); err != nil {
		_ = t.conn.Close()
	}
}

func (t *daemonConn) close() {
	if t != nil {
		_ = t.conn.Close()
		close(t.done)
	}
}
