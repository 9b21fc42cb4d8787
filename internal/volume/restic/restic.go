// Package restic stores directories in restic repositories, by running the bundled restic. See DESIGN.md.
package restic

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/keylock"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/hostattr"
	"github.com/muster/muster/internal/volume/mark"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Progress receives the byte counts of a transfer. An error aborts the transfer.
type Progress func(done, total int64) error

// Engine reads and writes repositories. Errors have the kinds that RepositoryService documents.
type Engine interface {
	// Backup stores dir under its base name, and initializes the repository if necessary. The directory must not
	// change meanwhile. The result is the description plus the ID and the sizes.
	Backup(ctx context.Context, r *nodepb.Repository, dir string, description *nodepb.RepositoryBackup, progress Progress) (*nodepb.RepositoryBackup, error)
	// Restore recreates the directory of a backup inside parent. It does not sync the files, or remove them on failure.
	Restore(ctx context.Context, r *nodepb.Repository, id, parent string, progress Progress) error
	// List returns the [Unreadable] backups, and then the complete ones, oldest first. A repository that was never
	// initialized has none.
	List(ctx context.Context, r *nodepb.Repository) ([]*nodepb.RepositoryBackup, error)
	// Prune deletes the given backups and the incomplete ones, and then the data that no backup uses. If a
	// backup is unreadable, it deletes nothing, and returns an [UnreadableError].
	Prune(ctx context.Context, r *nodepb.Repository, ids []string) error
	// Check verifies the repository's structure, and a random percentage of its data. It returns an
	// [UnreadableError] if it finds no other damage.
	Check(ctx context.Context, r *nodepb.Repository, percent uint32) error
	// TempDir creates a directory on the node's disk. The caller removes it, or else the next daemon does.
	TempDir() (string, error)
}

// Program implements Engine with restic processes.
type Program struct {
	locate func() (string, error)
	dir    string
	// stall is the time without progress after which an operation fails.
	stall time.Duration
	// writers serializes the operations that lock a repository, by location.
	writers keylock.Locks
	sweep   sync.Once
}

// New returns an engine that keeps its cache and temporary files in dir, which is created on demand. locate returns the
// path of the binary. It is called for each process, so restic can be installed or replaced under a running daemon.
func New(dir string, locate func() (string, error)) *Program {
	return &Program{locate: locate, dir: dir, stall: 2 * time.Minute}
}

// TempDir implements Engine.
func (p *Program) TempDir() (string, error) {
	parent := filepath.Join(p.dir, "tmp")
	p.sweep.Do(func() { _ = os.RemoveAll(parent) }) // leftovers only waste space
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "")
}

// read calls f with a repository, and adds the repository's location to the error.
func (p *Program) read(r *nodepb.Repository, f func(*repository) error) error {
	repo, err := p.repository(r)
	if err != nil {
		return err
	}
	if err := f(repo); err != nil {
		return fmt.Errorf("repository %s: %w", repo.location, err)
	}
	return nil
}

// write is like read, but waits for this node's other writers of the repository.
func (p *Program) write(ctx context.Context, r *nodepb.Repository, f func(*repository) error) error {
	return p.read(r, func(repo *repository) error {
		if err := p.writers.Lock(ctx, repo.location); err != nil {
			return err
		}
		defer p.writers.Unlock(repo.location)
		return f(repo)
	})
}

// Backup implements Engine.
func (p *Program) Backup(ctx context.Context, r *nodepb.Repository, dir string, description *nodepb.RepositoryBackup, progress Progress) (*nodepb.RepositoryBackup, error) {
	want, diskBytes, err := measure(ctx, dir)
	if err != nil {
		return nil, err
	}
	b := proto.CloneOf(description)
	b.SizeBytes, b.Files, b.DiskBytes = want.bytes, want.files, diskBytes
	args := []string{"backup", "--no-scan", "--group-by=host", "--host=" + b.GetHostname(), "--time=" + b.GetAt().AsTime().Format(timeLayout)}
	for _, tag := range tagsOf(b, want) {
		args = append(args, "--tag="+tag)
	}
	var stored message
	c := command{args: append(args, "--", filepath.Base(dir)), dir: filepath.Dir(dir), stdout: messages(func(m message) error {
		if m.Type == "summary" {
			stored = m
			return nil
		}
		return progress(m.BytesDone, want.bytes)
	})}
	err = p.write(ctx, r, func(repo *repository) error {
		if err := repo.ensure(ctx); err != nil {
			return err
		}
		return repo.backUp(ctx, c, b)
	})
	if err != nil {
		return nil, err
	}
	if have := stored.contents(); have != want {
		return nil, fmt.Errorf("the backup is incomplete: it has %s files/directories/bytes instead of %s", have, want)
	}
	b.Id, b.AddedBytes = stored.SnapshotID, stored.AddedBytes
	return b, nil
}

var fileID = lazyregexp.New(`^[0-9a-f]{64}$`)

func validateID(id string) error {
	if !fileID.MatchString(id) {
		return errtext.Invalidf("backup ID %s: use 64 hexadecimal digits", text.Quote(id))
	}
	return nil
}

// probeBackup is like probe, and returns NotFound if the repository lacks a backup.
func (r *repository) probeBackup(ctx context.Context, id string) error {
	if err := r.probe(ctx); err != nil {
		return err
	}
	found, err := r.list(ctx, snapshotsDir+id)
	if err == nil && len(found) == 0 {
		return fmt.Errorf("it has no backup %.8s: %w", id, errdefs.ErrNotFound)
	}
	return err
}

// Restore implements Engine.
func (p *Program) Restore(ctx context.Context, r *nodepb.Repository, id, parent string, progress Progress) error {
	if err := validateID(id); err != nil {
		return err
	}
	return p.read(r, func(repo *repository) error {
		if err := repo.probeBackup(ctx, id); err != nil {
			return err
		}
		args := []string{"restore", "--no-lock", "--sparse", "--target=" + parent}
		for _, pattern := range hostattr.Patterns() { // restic would also remove those that the backup lacks
			args = append(args, "--exclude-xattr="+pattern)
		}
		return repo.run(ctx, command{
			args:   append(args, id),
			stdout: messages(func(m message) error { return progress(m.BytesRestored, m.TotalBytes) }),
		})
	})
}

// List implements Engine.
func (p *Program) List(ctx context.Context, r *nodepb.Repository) (backups []*nodepb.RepositoryBackup, err error) {
	err = p.read(r, func(repo *repository) error {
		all, err := repo.snapshots(ctx)
		if err != nil {
			return err
		}
		for _, s := range all {
			if s.unreadable {
				backups = append(backups, &nodepb.RepositoryBackup{Id: s.ID})
			} else if s.isComplete() {
				backups = append(backups, s.backup())
			}
		}
		marks, err := repo.marks(ctx)
		mark.Attach(backups, marks)
		return err
	})
	if errors.Is(err, errNoRepository) {
		return nil, nil
	}
	return backups, err
}

// Prune implements Engine.
func (p *Program) Prune(ctx context.Context, r *nodepb.Repository, ids []string) error {
	return p.write(ctx, r, func(repo *repository) error {
		all, err := repo.snapshots(ctx)
		if err != nil {
			return err
		}
		if _, unreadable := splitIDs(all); len(unreadable) > 0 {
			return UnreadableError(unreadable)
		}
		var expired []string
		for _, s := range all {
			if s.isManaged() && (!s.isComplete() || slices.Contains(ids, s.ID)) {
				expired = append(expired, s.ID)
			}
		}
		args := []string{"prune"} // an earlier call may have been interrupted after it deleted the snapshots
		if len(expired) > 0 {
			args = append([]string{"forget", "--prune"}, expired...)
		}
		return repo.runLocking(ctx, command{args: args})
	})
}

// Check implements Engine.
func (p *Program) Check(ctx context.Context, r *nodepb.Repository, percent uint32) error {
	args := []string{"check"}
	if percent > 0 {
		args = append(args, fmt.Sprintf("--read-data-subset=%d%%", percent))
	}
	return p.write(ctx, r, func(repo *repository) error {
		if err := repo.probe(ctx); err != nil {
			return err
		}
		repo.privateCache = true // a cached copy would hide the damage of a file
		var result checkSummary
		err := repo.runLocking(ctx, command{args: args, stdout: messages(func(m message) error {
			if m.Type == "summary" {
				result = m.checkSummary
			}
			return nil
		})})
		if errdefs.IsDataLoss(err) {
			return repo.narrowDamage(ctx, percent > 0, err, result)
		}
		if errors.Is(err, errWrongPassword) { // the password is derived, so it cannot be mistyped
			return fmt.Errorf("it is damaged: its key file does not match the password: %w", errdefs.ErrDataLoss)
		}
		return err
	})
}

// Result returns the outcome of a transfer as a message.
func Result(name string, b *nodepb.RepositoryBackup, err error) *nodepb.RepositoryResult {
	if err != nil {
		return &nodepb.RepositoryResult{Name: name, Err: text.Clean(errtext.Line(err), 4*maxReason)}
	}
	return &nodepb.RepositoryResult{Name: name, Backup: b}
}
