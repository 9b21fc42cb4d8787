package restic

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	nodepb "github.com/muster/muster/proto/node/v1"
)

// WithFormer returns an engine that presents a repository and those of replaced backup keys as one. Only the current
// repository gets new backups.
func WithFormer(e Engine) Engine { return withFormer{e} }

type withFormer struct{ Engine }

// Generations returns a repository and then its former ones, each by itself.
func Generations(r *nodepb.Repository) []*nodepb.Repository {
	current := proto.CloneOf(cmp.Or(r, new(nodepb.Repository)))
	current.Former = nil
	all := []*nodepb.Repository{current}
	for _, f := range r.GetFormer() {
		former := proto.CloneOf(current)
		former.Path, former.Password = f.GetPath(), f.GetPassword()
		all = append(all, former)
	}
	return all
}

// List implements Engine. Damage in a former repository cannot hide the newest backup if a later repository has one. It
// then does not block a restore, and is left to the check.
func (e withFormer) List(ctx context.Context, r *nodepb.Repository) (all []*nodepb.RepositoryBackup, _ error) {
	for i, repo := range Generations(r) {
		list, err := e.Engine.List(ctx, repo)
		if len(all) > 0 {
			list = slices.DeleteFunc(list, Unreadable)
		}
		if damaged := errdefs.IsDataLoss(err) || errors.Is(err, errWrongPassword); err != nil && (len(all) == 0 || !damaged) {
			return nil, err
		}
		for _, b := range list {
			b.FormerKey = i > 0
		}
		all = append(list, all...)
	}
	slices.SortStableFunc(all, func(a, b *nodepb.RepositoryBackup) int { return a.GetAt().AsTime().Compare(b.GetAt().AsTime()) })
	return all, nil
}

// Restore implements Engine.
func (e withFormer) Restore(ctx context.Context, r *nodepb.Repository, id, parent string, progress Progress) (missing error) {
	for _, repo := range Generations(r) {
		err := e.Engine.Restore(ctx, repo, id, parent, progress)
		if !errdefs.IsNotFound(err) {
			return err
		}
		missing = cmp.Or(missing, err)
	}
	return missing
}

// Browse implements browser.
func (e withFormer) Browse(ctx context.Context, r *nodepb.Repository, id string) (_ Tree, missing error) {
	for _, repo := range Generations(r) {
		tree, err := browse(ctx, e.Engine, repo, id)
		if !errdefs.IsNotFound(err) {
			return tree, err
		}
		missing = cmp.Or(missing, err)
	}
	return nil, missing
}

// Mark implements marker.
func (e withFormer) Mark(ctx context.Context, r *nodepb.Repository, marks []*nodepb.BackupMark) error {
	return eachExisting(r, func(repo *nodepb.Repository) error { return Mark(ctx, e.Engine, repo, marks) })
}

// Prune implements Engine.
func (e withFormer) Prune(ctx context.Context, r *nodepb.Repository, ids []string) error {
	return eachExisting(r, func(repo *nodepb.Repository) error { return e.Engine.Prune(ctx, repo, ids) })
}

// Check implements Engine.
func (e withFormer) Check(ctx context.Context, r *nodepb.Repository, percent uint32) error {
	return eachExisting(r, func(repo *nodepb.Repository) error { return e.Engine.Check(ctx, repo, percent) })
}

// eachExisting calls f with each generation, and stops at an error. It returns NotFound only if none exists.
func eachExisting(r *nodepb.Repository, f func(*nodepb.Repository) error) error {
	var missing []error
	for _, repo := range Generations(r) {
		if err := f(repo); errdefs.IsNotFound(err) {
			missing = append(missing, err)
		} else if err != nil {
			return err
		}
	}
	if len(missing) > len(r.GetFormer()) {
		return missing[0]
	}
	return nil
}
