package restic

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/atomicfile"
)

// lockLifetime is restic's own limit. A process renews its lock every five minutes, and exits if it cannot.
const lockLifetime = 30 * time.Minute

// maxPIDs limits the list in pidFile.
const maxPIDs = 16

// lock is the content of a lock file.
type lock struct {
	Time     time.Time `json:"time"`
	Hostname string    `json:"hostname"`
	PID      int       `json:"pid"`
}

// isStale reports whether the lock's process is known to have exited. exited has the PIDs of this node's earlier
// processes. The hostname alone proves nothing, because hosts can share one.
func (l lock) isStale(exited []string) bool {
	hostname, _ := os.Hostname()
	return time.Since(l.Time) > lockLifetime || l.Hostname == hostname && slices.Contains(exited, strconv.Itoa(l.PID))
}

// pidFile lists the node's last processes that may have locked the repository, newest first.
func (r *repository) pidFile() string {
	return filepath.Join(r.program.dir, fmt.Sprintf("%x.pids", sha256.Sum256([]byte(r.location))))
}

func (r *repository) pids() []string {
	raw, _ := os.ReadFile(r.pidFile()) // without the record, a lock stays until it expires
	return strings.Fields(string(raw))
}

func (r *repository) recordPID(pid int) {
	list := append([]string{strconv.Itoa(pid)}, r.pids()...)
	_ = atomicfile.Write(r.pidFile(), []byte(strings.Join(list[:min(len(list), maxPIDs)], " "))) // see pids
}

// runLocking runs a command that locks the repository, and removes the stale locks if they block it. It does not use
// "restic unlock", which sends SIGHUP to the PID in each lock. After a reboot, that PID may belong to any process.
// The caller holds Program.writers, so all of the node's earlier processes have exited.
func (r *repository) runLocking(ctx context.Context, c command) error {
	c.started = r.recordPID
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
		if err != nil || !l.isStale(r.pids()) { // a lock that cannot be read may have been released meanwhile
			continue
		}
		if err := r.remove(ctx, name); err != nil {
			return err
		}
	}
	return r.run(ctx, c)
}
