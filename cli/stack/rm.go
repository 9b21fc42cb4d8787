package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/poll"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/held"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

const (
	// removeTimeout is much longer than the default time for tasks to drain and stop.
	removeTimeout = 15 * time.Minute
	// removePoll is the polling interval while a stack is being removed.
	removePoll = 200 * time.Millisecond
	// removeNoticeDelay is the delay before the reason for the wait is reported.
	removeNoticeDelay = 2 * time.Second
)

type removeOptions struct {
	detach, volumes, force bool
	timeout                time.Duration
	stack                  string
}

func newRemoveCommand(env *command.Env) *cobra.Command {
	opts := removeOptions{timeout: removeTimeout}
	cmd := &cobra.Command{
		Use:     "rm [OPTIONS] [STACK...]",
		Aliases: []string{"remove", "down"},
		Short:   "Remove stacks",
		Long: `Remove the services, networks, secrets and configs of stacks, and wait until the removal is complete. ` +
			`At a terminal, STACK defaults to the name of the Compose project, after a confirmation.

Exit status:
    0  removed; with --detach, accepted
    1  failed
    5  timed out; the removal continues in the background
  130  interrupted; the removal continues in the background`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return runRemove(cmd.Context(), env, args, opts) },
	}
	addStackFlag(cmd, &opts.stack)
	fs := cmd.Flags()
	flags.On(fs, &opts.detach, "detach", "d", "return immediately, without waiting for the removal to complete")
	flags.On(fs, &opts.volumes, "volumes", "", "also remove the volumes and their data")
	flags.On(fs, &opts.force, "force", "", "with --volumes, also delete held snapshots")
	flags.Default(flags.Var(fs, "timeout", "", "maximum time to wait; 0 is unlimited", flags.Limit, flags.Into(&opts.timeout)), removeTimeout.String())
	return cmd
}

func runRemove(ctx context.Context, env *command.Env, names []string, opts removeOptions) error {
	if opts.force && !opts.volumes {
		return command.Misusef("--force applies only to --volumes")
	}
	names, err := withStackFlag(opts.stack, names)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		name, err := confirmRemoval(ctx, env, opts.volumes)
		if err != nil {
			return err
		}
		names = []string{name}
	}
	stacks, err := connect(env)
	if err != nil {
		return err
	}
	var removing []string
	removed := make(map[string][]*clusterpb.ObjectRef)
	err = noun.ForEach(names, func(name string) error {
		var r *controlpb.RemoveStackResponse
		err := held.Send(opts.force, func(force bool) (err error) {
			r, err = stacks.RemoveStack(ctx, &controlpb.RemoveStackRequest{Stack: name, Volumes: opts.volumes, Force: force})
			return err
		})
		if err != nil {
			return err
		}
		for _, object := range r.GetRemoved() {
			line(env.Out, "- %s", stack.Name(object))
		}
		warn(env, r.GetWarnings())
		removing, removed[name] = append(removing, name), r.GetRemoved()
		return nil
	})
	if opts.detach {
		return err
	}
	start := time.Now()
	return errors.Join(err, noun.ForEach(removing, func(name string) error {
		return awaitRemoval(ctx, env, name, removed[name], start, opts.timeout)
	}))
}

// awaitRemoval waits until a stack and the objects removed with it are gone, and reports the cause
// of any delay.
func awaitRemoval(ctx context.Context, env *command.Env, name string, removed []*clusterpb.ObjectRef, start time.Time, timeout time.Duration) error {
	continues := "the removal of stack " + name + " continues in the background"
	err := poll.Loop{
		Period: removePoll, Timeout: timeout, Start: start, Interrupted: continues, ReportDelay: removeNoticeDelay,
		Report: func(reason string) { line(env.Err, "%s: waiting: %s", name, reason) },
		TimedOut: func(reason string) error {
			return fmt.Errorf("stack %s is not removed after %s: %s; the removal continues in the background", name, timeout, reason)
		},
	}.Run(ctx, func(ctx context.Context) (string, bool, error) {
		r, err := getStack(ctx, env, name)
		reason := cmp.Or(append(r.GetWaiting(), "its tasks are stopping")...)
		gone := errdefs.IsNotFound(err)
		if gone {
			reason, err = pendingVolume(ctx, env, removed)
		}
		switch {
		case err != nil:
			return "", false, fmt.Errorf("%s, but its progress cannot be checked: %w", continues, err)
		case !gone && !r.GetStack().GetStack().GetRemoving():
			return "", false, fmt.Errorf("stack %s was deployed again while waiting for its removal", name)
		}
		return reason, reason == "", nil
	})
	if err == nil {
		line(env.Out, "Stack %s is removed.", name)
	}
	return err
}

// pendingVolume describes a removed volume that a node has not deleted yet, or returns "" if there is none.
// Nodes that are down do not count as pending. Once all other nodes have deleted their copies,
// pendingVolume prints a warning about the nodes that are down.
func pendingVolume(ctx context.Context, env *command.Env, removed []*clusterpb.ObjectRef) (string, error) {
	volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return "", err
	}
	var warnings []string
	for _, ref := range removed {
		if ref.GetKind() != stack.Volume {
			continue
		}
		r, err := volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: ref.GetName()})
		if err != nil && !errdefs.IsNotFound(err) {
			return "", err
		}
		if err != nil {
			continue
		}
		if !r.GetVolume().GetVolume().GetRemoved() {
			warnings = append(warnings, fmt.Sprintf(`volume %s still exists, because it was used outside the stack: remove it with "muster volume rm %[1]s"`, ref.GetName()))
			continue
		}
		for _, h := range r.GetVolume().GetHolders() {
			if !h.GetDown() {
				return fmt.Sprintf("node %s has not deleted volume %s yet", h.GetHostname(), ref.GetName()), nil
			}
			warnings = append(warnings, fmt.Sprintf("node %s is down and will delete its data of volume %s when it reconnects", h.GetHostname(), ref.GetName()))
		}
	}
	warn(env, warnings)
	return "", nil
}
