package backups

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	archive "github.com/muster/muster/proto/backup"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
)

// take ensures that the destination has a backup for the current due time, and then deletes old backups. If the
// "always" argument is true, it stores a new backup even if one exists. If only the cleanup fails, take returns both
// the file and the error.
func (s *Scheduler) take(ctx context.Context, st *state.State, always bool) (file, error) {
	clusterID, b, now := st.Cluster().GetId(), st.Cluster().GetBackups(), time.Now()
	defer s.web.CloseIdleConnections()
	to, err := s.destinationOf(st)
	if err != nil {
		return file{}, err
	}
	// The backup proceeds if listing fails, for example with a write-only key.
	listed, listErr := to.list(ctx, prefixOf(clusterID))
	lastFailure := file{b.GetLastFailure().GetName(), b.GetLastFailure().GetSizeBytes()}
	stored, found := currentBackup(append(listed, lastFailure), st, now)
	if !found || always {
		data, err := s.encode(ctx, st, now)
		if err != nil {
			return file{}, err
		}
		stored = file{nameOf(clusterID, now, st.Index), int64(len(data))}
		if err := to.put(ctx, stored.name, data); err != nil {
			return file{}, fmt.Errorf("store the backup: %w", err)
		}
	}
	if listErr != nil && b.GetSpec().GetKeep() > 0 {
		return stored, fmt.Errorf("the backup is stored, but the older ones cannot be listed: %w", listErr)
	}
	for _, name := range expired(listed, clusterID, stored.name, retentionCount(st.Cluster())) {
		if err := to.remove(ctx, name); err != nil {
			return stored, fmt.Errorf("the backup is stored, but the older %s cannot be deleted: %w", name, err)
		}
	}
	return stored, nil
}

// encode returns the encrypted file.
func (s *Scheduler) encode(ctx context.Context, st *state.State, now time.Time) ([]byte, error) {
	recipients, err := archive.ParseRecipients(st.Cluster().GetBackups().GetSpec().GetRecipients())
	if err != nil {
		return nil, err
	}
	var data bytes.Buffer
	// Abort on cancellation, so that a large state does not delay the end of a term.
	until := writerFunc(func(p []byte) (int, error) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		return data.Write(p)
	})
	err = archive.Encrypt(until, recipients, func(w io.Writer) error {
		return backup.Write(w, st, backup.Origin{Time: now, Hostname: s.cfg.Hostname, MusterVersion: s.cfg.Version})
	})
	return data.Bytes(), err
}

type writerFunc func([]byte) (int, error)

// Write implements io.Writer.
func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
