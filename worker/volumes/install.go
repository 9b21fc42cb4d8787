package volumes

import (
	"context"
	"maps"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/worker/volumes/internal/swap"
)

// install replaces the content of volumes with synced drafts; see [swap.Dir.Install]. It is the only such path, so it also
// keeps the content that a restore replaces. The preconditions are called with the store locked.
func (s *Store) install(ctx context.Context, r swap.Request, drafts map[string]directory, preconditions ...func() error) error {
	old, err := s.prepareReplacement(ctx, r, slices.Sorted(maps.Keys(drafts)))
	defer old.discard()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	for _, check := range preconditions {
		if err := check(); err != nil {
			return err
		}
	}
	keep, err := old.renames(drafts)
	if err != nil {
		return err
	}
	r.Last = append(keep, r.Last...)
	if r, err = s.withUndo(r, drafts); err != nil {
		return err
	}
	if len(keep) > 0 {
		defer s.replaced.Notify()
	}
	defer s.changed.Notify()
	paths := make(map[string]string)
	for name, next := range drafts {
		s.cancelReaders(name)
		delete(s.staging, captureKey{name, forBackup}) // an undo brings back files with old change times
		delete(s.staging, captureKey{name, forStandby})
		next.markInstalled()
		paths[name] = string(next)
	}
	if err := s.swap.Install(r, paths, s.target); err != nil {
		return err
	}
	go s.sweep() // an undo has used up its snapshot
	return nil
}

// checkInstall avoids building drafts that install would reject.
func (s *Store) checkInstall(r swap.Request, names ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		if err := r.Check(s.target(name)); err != nil {
			return err
		}
	}
	return nil
}

// target describes a volume that is about to be replaced. The store must be locked.
func (s *Store) target(name string) swap.Target {
	v := s.named(name)
	t := swap.Target{
		Name: name, Record: s.orders[name], Exists: exists(v.specFile()) || exists(v.data()) && !isEmptyDir(v.data()),
		Containers: s.Users.runningContainers(name), Task: s.claimedByTasks()[name],
	}
	if err := (Server{Store: s}).check(name, true); !errdefs.IsNotFound(err) {
		t.Unusable = err
	}
	return t
}

// sync is the last step of a filled draft.
func (s *Store) sync(next directory) error { return s.Kernel.Sync(string(next)) }

func markStandaloneIf(standalone bool) func(directory) error {
	if standalone {
		return directory.markStandalone
	}
	return func(directory) error { return nil }
}
