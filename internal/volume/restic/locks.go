package restic

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"time"

	"github.com/containerd/errdefs"
)

// lockLifetime is restic's own limit. A process renews its lock every five minutes, and exits if it cannot.
const lockLifetime = 30 * time.Minute

// lock is the content of a lock file.
type lock struct {
	Time     time.Time `json:"time"`
	Hostname string    `json:"hostname"`
	PID      int       `json:"pid"`
}

// isStale reports whether the lock's process is known to have exited.
func (l lock) isStale() bool {
	if time.Since(l.Time) > lockLifetime {
		return true
	}
	if hostname, _ := os.Hostname(); hostname != l.Hostname {
		return false
	}
	binary, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", l.PID)) // a zombie has none
	return !strings.Contains(path.Base(binary), "restic")
}

// runLocking runs a command that locks the repository, and removes the stale locks if they block it. It does not use
// "restic unlock", which sends SIGHUP to the PID in each lock. After a reboot, that PID may belong to any process.
func (r *repository) runLocking(ctx context.Context, c command) error {
	c.background = true // backups and maintenance take locks; restores do not
	if err := r.run(ctx, c); !errdefs.IsAborted(err) {
		return err
	}
	names, err := r.list(ctx, locksDir)
	if err != nil {
		return err
	}
	for _, name := range names {
		var l lock
		err := r.run(ctx, command{
			args:   []string{"cat", "--no-lock", "--", "lock", path.Base(name)},
			stdout: func(out io.Reader) error { return json.NewDecoder(out).Decode(&l) },
		})
		if err != nil || !l.isStale() { // a lock that cannot be read may have been released meanwhile
			continue
		}
		if err := r.remove(ctx, name); err != nil {
			return err
		}
	}
	return r.run(ctx, c)
}
