package images

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/image/builtfor"
)

// holds lists the deploys in progress that need each tag.
type holds struct {
	mu sync.Mutex
	// stacks has one entry for each deploy, by the tag's full name. The entry of an older client is empty.
	stacks map[string][]string
}

// Hold rejects unforced removals of the tags until ctx is done. Each name is NAME[:TAG], and need not exist yet.
func Hold(ctx context.Context, s *Store, names []string) error {
	var tags []string
	for _, name := range names {
		r, err := parseTag(name)
		if err != nil {
			return err
		}
		if err := checkWrite(ctx, images.Image{Name: r.Name()}); err != nil {
			return err
		}
		tags = append(tags, r.Name())
	}
	stack := builtfor.Stack(ctx)
	s.holds.add(tags, stack)
	context.AfterFunc(ctx, func() { s.holds.remove(tags, stack) })
	return nil
}

// IsHeld reports whether [Hold] protects the tag with that full name.
func IsHeld(s *Store, name string) bool { return s.holds.check([]images.Image{{Name: name}}) != nil }

func (h *holds) add(tags []string, stack string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stacks == nil {
		h.stacks = make(map[string][]string)
	}
	for _, tag := range tags {
		h.stacks[tag] = append(h.stacks[tag], stack)
	}
}

func (h *holds) remove(tags []string, stack string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, tag := range tags {
		i := slices.Index(h.stacks[tag], stack)
		h.stacks[tag] = slices.Delete(h.stacks[tag], i, i+1)
		if len(h.stacks[tag]) == 0 {
			delete(h.stacks, tag)
		}
	}
}

// label adds the stacks that hold a tag to its labels, and returns the labels.
func (h *holds) label(tag string, labels map[string]string) map[string]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return withBuiltFor(labels, slices.Compact(slices.Sorted(slices.Values(h.stacks[tag]))))
}

// withBuiltFor adds builtForLabel to labels if any stack has a name, and returns the labels.
func withBuiltFor(labels map[string]string, stacks []string) map[string]string {
	if list := strings.TrimSpace(strings.Join(stacks, " ")); list != "" {
		labels[builtForLabel] = list
	}
	return labels
}

// check rejects the removal of the records if one of them is held.
func (h *holds) check(records []images.Image) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(records, func(r images.Image) bool { return len(h.stacks[r.Name]) > 0 }); i >= 0 {
		return fmt.Errorf("conflict: image %q is needed by a deploy in progress: %w", displayName(records[i]), errdefs.ErrFailedPrecondition)
	}
	return nil
}
