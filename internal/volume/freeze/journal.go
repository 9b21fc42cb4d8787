package freeze

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
)

// The journal has a file for each step that the next daemon must undo.
const (
	// thawSuffix follows a random name. The file lists frozen cgroups, one per line.
	thawSuffix = ".thaw"
	// postSuffix follows the ID of a container whose post hook is due.
	postSuffix = ".post"
)

func (f *Freezer) entry(name string) string { return filepath.Join(f.Dir, name) }

func (f *Freezer) writeEntry(name, content string) error {
	if err := os.MkdirAll(f.Dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(f.entry(name), []byte(content), 0o600)
}

// entries returns the names of the files that have a suffix.
func (f *Freezer) entries(suffix string) (names []string) {
	files, _ := os.ReadDir(f.Dir) // the first snapshot creates it
	for _, file := range files {
		if strings.HasSuffix(file.Name(), suffix) {
			names = append(names, file.Name())
		}
	}
	return names
}

// journaled is [Freezer.guarded] with a journal entry.
func (f *Freezer) journaled(ctx context.Context, r request, frozen func()) (time.Duration, error) {
	var lines strings.Builder
	for _, c := range r.Cgroups {
		fmt.Fprintln(&lines, c)
	}
	name := id.New() + thawSuffix
	defer os.Remove(f.entry(name))
	if err := f.writeEntry(name, lines.String()); err != nil {
		return 0, err
	}
	return f.guarded(ctx, r, frozen)
}

// ThawAbandoned thaws the cgroups whose guard was killed together with the previous daemon. Call it before any other
// operation on containers.
func (f *Freezer) ThawAbandoned() {
	for _, name := range f.entries(thawSuffix) {
		lines, err := os.ReadFile(f.entry(name))
		for line := range strings.Lines(string(lines)) {
			err = errors.Join(err, cgroup.Freezer(strings.TrimSuffix(line, "\n")).Thaw())
		}
		if err != nil {
			f.Log.Error("cannot thaw the containers of an interrupted snapshot", "err", err)
		}
		_ = os.Remove(f.entry(name))
	}
}

// RunAbandonedHooks runs the post hooks that were due when the previous daemon exited, or while the runtime was
// unavailable. It returns when ctx is done.
func (f *Freezer) RunAbandonedHooks(ctx context.Context) {
	retry := wait.NewSignal()
	f.retry.Store(&retry)
	for {
		f.runDueHooks(ctx)
		select {
		case <-ctx.Done():
			return
		case <-retry:
		}
	}
}

func (f *Freezer) isPostDue(containerID string) bool {
	return slices.Contains(f.entries(postSuffix), containerID+postSuffix)
}

// runDueHooks waits for the runtime.
func (f *Freezer) runDueHooks(ctx context.Context) {
	for _, name := range f.entries(postSuffix) {
		containerID := strings.TrimSuffix(name, postSuffix)
		err := f.runAbandoned(ctx, containerID)
		for errdefs.IsUnavailable(err) && wait.Sleep(ctx, time.Second) {
			err = f.runAbandoned(ctx, containerID)
		}
		if err != nil {
			f.Log.WarnContext(ctx, "the post hook of an interrupted snapshot failed", "container", containerID, "err", err)
		}
	}
}

func (f *Freezer) runAbandoned(ctx context.Context, containerID string) error {
	workloadID := pod.TaskID(containerID)
	if err := f.hooks.Lock(ctx, workloadID); err != nil {
		return err
	}
	defer f.hooks.Unlock(workloadID)
	if !f.isPostDue(containerID) {
		return nil // a new snapshot has run the hook
	}
	containers, err := f.Runtime.Containers(ctx, workloadID)
	if err != nil {
		return err
	}
	for _, c := range containers {
		if c.ID == containerID && c.Running {
			return f.runPost(ctx, c)
		}
	}
	return os.Remove(f.entry(containerID + postSuffix))
}
