// Package restictest provides repositories in memory, for tests on a fake clock.
package restictest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/internal/wait"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Fake implements restic.Engine. The zero value has no repositories.
type Fake struct {
	mu           sync.Mutex
	repositories []*repository
	stored       int
	err          error
	delay        time.Duration
}

type repository struct {
	location, password string
	damaged            bool
	backups            []backup
	marks              []*nodepb.BackupMark
}

type backup struct {
	*nodepb.RepositoryBackup
	dir string
	tar []byte
}

var errDamaged = fmt.Errorf("the repository is damaged: %w", errdefs.ErrDataLoss)

// Fail makes all operations fail with err, until it is called with nil.
func (f *Fake) Fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// Delay sets the duration of each backup and restore.
func (f *Fake) Delay(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.delay = d
}

// Damage makes checks and restores fail for the repositories whose locations end with suffix.
func (f *Fake) Damage(suffix string) {
	f.each(suffix, func(r *repository) { r.damaged = true })
}

// DamageNewest makes the last backup unreadable in the repositories whose locations end with suffix.
func (f *Fake) DamageNewest(suffix string) {
	f.each(suffix, func(r *repository) {
		last := len(r.backups) - 1
		r.backups = slices.Insert(r.backups[:last], 0, backup{RepositoryBackup: &nodepb.RepositoryBackup{Id: r.backups[last].GetId()}})
	})
}

// RemoveUnreadable deletes the unreadable backups in the repositories whose locations end with suffix.
func (f *Fake) RemoveUnreadable(suffix string) {
	f.each(suffix, func(r *repository) {
		r.backups = slices.DeleteFunc(r.backups, func(b backup) bool { return restic.Unreadable(b.RepositoryBackup) })
	})
}

// Remove deletes the repositories whose locations end with suffix.
func (f *Fake) Remove(suffix string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.repositories = slices.DeleteFunc(f.repositories, func(r *repository) bool { return strings.HasSuffix(r.location, suffix) })
}

// Backups returns the backups in the repositories whose locations end with suffix.
func (f *Fake) Backups(suffix string) (list []*nodepb.RepositoryBackup) {
	f.each(suffix, func(r *repository) { list = append(list, r.list()...) })
	return list
}

func (f *Fake) each(suffix string, visit func(*repository)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.repositories {
		if strings.HasSuffix(r.location, suffix) {
			visit(r)
		}
	}
}

func (r *repository) list() (list []*nodepb.RepositoryBackup) {
	for _, b := range r.backups {
		list = append(list, proto.CloneOf(b.RepositoryBackup))
	}
	mark.Attach(list, r.marks)
	for i, b := range list {
		list[i] = proto.CloneOf(b) // callers may edit the marks
	}
	return list
}

func (f *Fake) open(r *nodepb.Repository, create bool, use func(*repository) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	location := path.Join(r.GetSpec().GetDestination(), r.GetPath())
	i := slices.IndexFunc(f.repositories, func(r *repository) bool { return r.location == location })
	switch {
	case f.err != nil:
		return f.err
	case i < 0 && !create:
		return fmt.Errorf("repository %s does not exist: %w", location, errdefs.ErrNotFound)
	case i < 0:
		i = len(f.repositories)
		f.repositories = append(f.repositories, &repository{location: location, password: r.GetPassword()})
	case f.repositories[i].password != r.GetPassword():
		return fmt.Errorf("repository %s: the password is wrong: %w", location, errdefs.ErrFailedPrecondition)
	}
	return use(f.repositories[i])
}

// transfer reports progress once per second of the delay.
func (f *Fake) transfer(ctx context.Context, size int64, progress restic.Progress) error {
	f.mu.Lock()
	seconds := int64(f.delay / time.Second)
	f.mu.Unlock()
	for i := range seconds {
		if err := progress(size*i/seconds, size); err != nil {
			return err
		}
		if !wait.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
	}
	return progress(size, size)
}

// Backup implements restic.Engine.
func (f *Fake) Backup(ctx context.Context, r *nodepb.Repository, dir string, description *nodepb.RepositoryBackup, progress restic.Progress) (*nodepb.RepositoryBackup, error) {
	var tar bytes.Buffer
	if err := archive.Write(&tar, dir, time.Time{}); err != nil {
		return nil, err
	}
	b, size := proto.CloneOf(description), int64(tar.Len())
	b.DiskBytes, b.AddedBytes = size, size
	if err := measure(dir, b); err != nil {
		return nil, err
	}
	if err := f.transfer(ctx, size, progress); err != nil {
		return nil, err
	}
	return b, f.open(r, true, func(r *repository) error {
		f.stored++
		b.Id = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, f.stored)))
		r.backups = append(r.backups, backup{proto.CloneOf(b), filepath.Base(dir), tar.Bytes()})
		return nil
	})
}

// measure sets the number and the total length of a backup's files.
func measure(dir string, b *nodepb.RepositoryBackup) error {
	b.SizeBytes, b.Files = 0, 0
	return filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			b.SizeBytes += info.Size()
			b.Files++
		}
		return err
	})
}

func (f *Fake) find(r *nodepb.Repository, id string) (found backup, _ error) {
	err := f.open(r, false, func(r *repository) error {
		i := slices.IndexFunc(r.backups, func(b backup) bool { return b.GetId() == id })
		if i < 0 {
			return fmt.Errorf("the repository has no backup %.8s: %w", id, errdefs.ErrNotFound)
		}
		found = r.backups[i]
		return r.check()
	})
	return found, err
}

// Restore implements restic.Engine.
func (f *Fake) Restore(ctx context.Context, r *nodepb.Repository, id, parent string, progress restic.Progress) error {
	found, err := f.find(r, id)
	if err != nil {
		return err
	}
	dir := filepath.Join(parent, found.dir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := f.transfer(ctx, found.GetDiskBytes(), progress); err != nil {
		return err
	}
	return archive.Extract(ctx, bytes.NewReader(found.tar), dir, "")
}

// List implements restic.Engine.
func (f *Fake) List(_ context.Context, r *nodepb.Repository) (list []*nodepb.RepositoryBackup, err error) {
	err = f.open(r, false, func(r *repository) error {
		list = r.list()
		return nil
	})
	if errdefs.IsNotFound(err) {
		return nil, nil
	}
	return list, err
}

// Mark stores marks for [restic.Mark].
func (f *Fake) Mark(_ context.Context, r *nodepb.Repository, marks []*nodepb.BackupMark) error {
	return f.open(r, false, func(r *repository) error {
		r.marks = append(r.marks, marks...)
		return nil
	})
}

// Prune implements restic.Engine.
func (f *Fake) Prune(_ context.Context, r *nodepb.Repository, ids []string) error {
	return f.open(r, false, func(r *repository) error {
		if err := r.checkReadable(); err != nil {
			return err
		}
		r.backups = slices.DeleteFunc(r.backups, func(b backup) bool { return slices.Contains(ids, b.GetId()) })
		return nil
	})
}

// Check implements restic.Engine.
func (f *Fake) Check(_ context.Context, r *nodepb.Repository, _ uint32) error {
	return f.open(r, false, func(r *repository) error { return cmp.Or(r.check(), r.checkReadable()) })
}

func (r *repository) checkReadable() error {
	var ids []string
	for _, b := range r.backups {
		if restic.Unreadable(b.RepositoryBackup) {
			ids = append(ids, b.GetId())
		}
	}
	return restic.UnreadableError(ids)
}

func (r *repository) check() error {
	if r.damaged {
		return errDamaged
	}
	return nil
}

// TempDir implements restic.Engine.
func (*Fake) TempDir() (string, error) { return os.MkdirTemp("", "muster-restic-") }
