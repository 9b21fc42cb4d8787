package daemon

import (
	"context"
	"log/slog"
	"net"
	"os"
)

// readiness notifies systemd once the daemon has started (sd_notify(3)). "systemctl start" therefore fails if
// the daemon exits earlier, for example because it cannot bind a port.
type readiness struct {
	socket     string // empty unless systemd waits for the notification
	conditions []<-chan struct{}
	log        *slog.Logger
}

// newReadiness removes NOTIFY_SOCKET from the environment, because runc would pass it to containers. Call it
// before any child process is started.
func newReadiness(log *slog.Logger) *readiness {
	const variable = "NOTIFY_SOCKET"
	r := &readiness{socket: os.Getenv(variable), log: log}
	_ = os.Unsetenv(variable) // cannot fail on Linux
	return r
}

// require delays the notification until done is closed.
func (r *readiness) require(done <-chan struct{}) { r.conditions = append(r.conditions, done) }

// notify sends the notification once all conditions are met, unless ctx is done first.
func (r *readiness) notify(ctx context.Context) error {
	if r.socket == "" {
		return nil
	}
	for _, done := range r.conditions {
		select {
		case <-done:
		case <-ctx.Done():
			return nil
		}
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unixgram", r.socket)
	if err == nil {
		defer conn.Close()
		_, err = conn.Write([]byte("READY=1"))
	}
	if err != nil {
		r.log.WarnContext(ctx, "cannot notify systemd that the daemon is ready", "err", err)
	}
	return nil
}
