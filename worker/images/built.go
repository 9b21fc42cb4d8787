package images

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// AddBuilt names an image that the builder has written to containerd. Each name is NAME[:TAG]. The names
// are marked as loaded, which means that no registry has them. As with [Create], the node never removes the image
// automatically. If the parameter "pushed" is true, AddBuilt creates no names. It only records the push, and clears the
// loaded mark of the names that already refer to target.
func AddBuilt(ctx context.Context, s *Store, target ocispec.Descriptor, names []string, pushed bool) error {
	var entries []archiveEntry
	for _, name := range names {
		r, err := parseTag(name)
		if err != nil {
			return err
		}
		entries = append(entries, archiveEntry{ref: r, target: target})
	}
	ctx = s.inNamespace(ctx)
	defer s.changed.Notify()
	if pushed {
		return s.markAllPushed(ctx, entries)
	}
	kept, err := s.records().keep(ctx, target)
	if err != nil {
		return err
	}
	s.emit(ctx, "create", kept)
	_, err = s.bindAll(ctx, "tag", entries)
	return err
}

func (s *Store) markAllPushed(ctx context.Context, entries []archiveEntry) error {
	for _, e := range entries {
		if err := markPushed(ctx, s.records(), e.record()); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("image %q: record the push: %w", e.ref.Familiar(), err)
		}
		s.emit(ctx, "push", e.record())
	}
	return nil
}
