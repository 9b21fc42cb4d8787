// Package quarantine delays the reuse of the addresses that a node without a session may still have in its tables. It
// acts only for the nodes from which their peers cannot protect themselves, because the cluster has nodes of an older
// release or an older state format.
//
// A quarantined address is allocated last, so the quarantine never delays a task or rejects a write. The older formats
// have no field for it. Each manager therefore derives it from its own replica, and keeps it in a file.
package quarantine

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/raftstore"
)

// fileName is the file with the outages. It exists only while there is one.
const fileName = "quarantine.json"

// Tracker follows a manager's replica, whether or not the manager is the leader.
type Tracker struct {
	store   *raftstore.Store
	changes *raftstore.Subscription
	path    string // empty if nothing is saved
	log     *slog.Logger
	// cursors is held from the move of the networks' VIP cursors until the write that needs it is done.
	cursors *semaphore.Weighted

	mu     sync.Mutex
	ledger *ledger
}

// DirOf returns the directory of a store's files. It is empty for a store in memory.
func DirOf(store *raftstore.Store) string {
	if files, ok := store.Files.(interface{ Path() string }); ok {
		return files.Path()
	}
	return ""
}

// New returns a Tracker that keeps its file in dir, or has none if dir is empty. The caller must call [Tracker.Run].
func New(store *raftstore.Store, dir string, log *slog.Logger) *Tracker {
	t := &Tracker{store: store, changes: store.SubscribeTo(ownsAddresses), log: log, cursors: semaphore.NewWeighted(1)}
	if dir != "" {
		t.path = filepath.Join(dir, fileName)
	}
	saved, err := load(t.path)
	if err != nil {
		log.Warn("cannot read the quarantined addresses", "err", err)
	}
	s, _ := t.changes.TakeState()
	t.ledger = newLedger(s, saved, time.Now())
	return t
}

// Run follows the store and saves the outages until ctx is done.
func (t *Tracker) Run(ctx context.Context) error {
	defer t.changes.Close()
	for {
		if err := t.save(); err != nil {
			t.log.WarnContext(ctx, "cannot save the quarantined addresses", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-t.changes.C:
		}
	}
}

// withLedger calls f with the ledger of the store's current state. f must not block.
func (t *Tracker) withLedger(now time.Time, f func(*ledger)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, refs := t.changes.TakeState()
	t.ledger.advance(s, refs, now)
	f(t.ledger)
}

// save updates the file if the outages have changed. It encodes a copy, so that the scheduler does not wait for it.
func (t *Tracker) save() error {
	var outages []*outage
	var isUnsaved bool
	t.withLedger(time.Now(), func(l *ledger) {
		isUnsaved = l.isUnsaved && t.path != ""
		l.isUnsaved = false
		if isUnsaved {
			outages = l.cloneOutages()
		}
	})
	switch {
	case !isUnsaved:
		return nil
	case len(outages) == 0:
		return os.RemoveAll(t.path)
	}
	data, err := json.Marshal(outages)
	if err != nil {
		return err
	}
	return atomicfile.Write(t.path, data)
}

// load returns the outages in a file, which may be missing.
func load(path string) (saved []*outage, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &saved); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(saved, func(o *outage) bool { return o == nil || o.Addrs == nil }), nil
}
