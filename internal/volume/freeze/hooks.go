package freeze

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
)

// maxOutput limits the output of a hook in an error, in bytes.
const maxOutput = 512

// withHooks returns the running containers that have a hook.
func (f *Freezer) withHooks(ctx context.Context, workloads []string) (hooked []Container, err error) {
	for _, id := range workloads {
		containers, err := f.Runtime.Containers(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("find the writers: %w", err)
		}
		for _, c := range containers {
			if !c.Running || c.Settings.Pre == nil && c.Settings.Post == nil {
				continue
			}
			if paused, _ := c.Cgroup.Frozen(); paused {
				return nil, fmt.Errorf("%s is paused and cannot run its snapshot hooks: unpause it first: %w", c.Name, errdefs.ErrFailedPrecondition)
			}
			hooked = append(hooked, c)
		}
	}
	return hooked, nil
}

// runAround runs the pre hooks, then capture, and then the post hooks in reverse order. It stops at a pre hook that
// fails. A container's post hook runs whenever its pre hook was due, even after a failure or if ctx is done.
func (f *Freezer) runAround(ctx context.Context, containers []Container, capture func() error) error {
	if len(containers) == 0 {
		return capture()
	}
	c := containers[0]
	defer func() {
		if retry := f.retry.Load(); retry != nil && f.isPostDue(c.ID) {
			retry.Notify()
		}
	}()
	if f.isPostDue(c.ID) { // one post hook may not undo two pre hooks
		if err := f.runPost(context.WithoutCancel(ctx), c); err != nil {
			return err
		}
	}
	if err := f.writeEntry(c.ID+postSuffix, ""); err != nil {
		return err
	}
	err := f.runHook(ctx, c, snapshothook.PreLabel, c.Settings.Pre)
	if err == nil {
		err = f.runAround(ctx, containers[1:], capture)
	}
	switch errPost := f.runPost(context.WithoutCancel(ctx), c); {
	case errPost == nil:
		return err
	case err == nil:
		return errPost
	default:
		return fmt.Errorf("%w; %s", err, errPost.Error())
	}
}

// runPost leaves the hook to [Freezer.RunAbandonedHooks] if the runtime is unavailable.
func (f *Freezer) runPost(ctx context.Context, c Container) error {
	err := f.runHook(ctx, c, snapshothook.PostLabel, c.Settings.Post)
	if !errdefs.IsUnavailable(err) && !errdefs.IsCanceled(err) {
		_ = os.Remove(f.entry(c.ID + postSuffix))
	}
	return err
}

func (f *Freezer) runHook(ctx context.Context, c Container, label string, argv []string) error {
	if argv == nil {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, c.Settings.Timeout)
	defer cancel()
	status, output, err := f.Runtime.Exec(limited, c.ID, argv)
	outcome := fmt.Sprintf("exited with status %d", status)
	switch {
	case err == nil && status == 0:
		return nil
	case ctx.Err() == nil && limited.Err() != nil:
		outcome = fmt.Sprintf("was killed after %v (%s)", c.Settings.Timeout, snapshothook.TimeoutLabel)
	case err != nil:
		return fmt.Errorf("hook %s of %s: %w", label, c.Name, err)
	}
	if output = strings.Join(strings.Fields(output), " "); output != "" {
		outcome += ": " + text.Clean(output[max(0, len(output)-maxOutput):], maxOutput)
	}
	return fmt.Errorf("hook %s of %s %s: %w", label, c.Name, outcome, errdefs.ErrFailedPrecondition)
}
