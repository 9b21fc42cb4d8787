package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	systemd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/muster/muster/internal/wait"
)

const (
	// pingsPerTimeout leaves a daemon that is short of CPU most of the watchdog's timeout for each ping.
	pingsPerTimeout = 6
	// notifyTimeout limits a write, which blocks while systemd's queue is full.
	notifyTimeout = 5 * time.Second
)

// readiness notifies systemd once the daemon has started (sd_notify(3)). "systemctl start" therefore fails if
// the daemon exits earlier, for example because it cannot bind a port. It then pings systemd's watchdog.
type readiness struct {
	socket     string        // empty unless systemd waits for the notification
	watchdog   time.Duration // the unit's WatchdogSec, or 0
	conditions []<-chan struct{}
	log        *slog.Logger
}

// newReadiness removes NOTIFY_SOCKET and the watchdog's variables from the environment, because runc would pass the
// socket to containers. Call it before any child process is started.
func newReadiness(log *slog.Logger) *readiness {
	const variable = "NOTIFY_SOCKET"
	r := &readiness{socket: os.Getenv(variable), log: log}
	_ = os.Unsetenv(variable) // cannot fail on Linux
	var err error
	if r.watchdog, err = systemd.SdWatchdogEnabled(true); err != nil {
		log.Warn("ignoring the settings of systemd's watchdog", "err", err)
	}
	return r
}

// require delays the notification until done is closed.
func (r *readiness) require(done <-chan struct{}) { r.conditions = append(r.conditions, done) }

// notify sends the notification once all conditions are met, unless ctx is done first. With a watchdog, it returns only
// when ctx is done.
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
	if err := r.send(ctx, systemd.SdNotifyReady); err != nil {
		r.log.WarnContext(ctx, "cannot notify systemd that the daemon is ready", "err", err)
	}
	if r.watchdog > 0 {
		r.keepAlive(ctx)
	}
	return nil
}

// keepAlive pings the watchdog until ctx is done. A ping proves only that the process runs. It checks no component,
// because each may wait for a slow disk or for containerd, and a restart would cure neither.
//
// An upgrade replaces the binary within the process, and the next binary may start slowly or send no pings. keepAlive
// therefore disables the watchdog when it returns, and enables it when it starts.
func (r *readiness) keepAlive(ctx context.Context) {
	ping := fmt.Sprintf("WATCHDOG_USEC=%d\n%s", r.watchdog.Microseconds(), systemd.SdNotifyWatchdog)
	var warn sync.Once
	for running := true; running; running = wait.Sleep(ctx, wait.UntilTick(r.watchdog/pingsPerTimeout)) {
		if err := r.send(ctx, ping); err != nil {
			// The log may block on the disk, so it must not delay the next ping.
			warn.Do(func() { go r.log.WarnContext(ctx, "cannot ping systemd's watchdog: will retry", "err", err) })
		}
	}
	if err := r.send(ctx, "WATCHDOG_USEC=0"); err != nil {
		r.log.WarnContext(ctx, "cannot disable systemd's watchdog", "err", err)
	}
}

// send sends a notification, even if ctx is done. The library's SdNotify needs the socket in the environment.
func (r *readiness) send(ctx context.Context, state string) error {
	conn, err := new(net.Dialer).DialContext(context.WithoutCancel(ctx), "unixgram", r.socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(notifyTimeout)); err != nil {
		return err
	}
	_, err = conn.Write([]byte(state))
	return err
}
