package logs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/task/inplace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

type containerOptions struct {
	options
	previous bool
}

// NewCommand returns "logs", the counterpart of Docker's command for a container.
func NewCommand(env *command.Env) *cobra.Command {
	var opts containerOptions
	cmd := &cobra.Command{
		Use:   "logs [OPTIONS] TASK|SERVICE[.SLOT][:CONTAINER]",
		Short: "Show the logs of a container",
		Long: `Show the logs of a task's main container, or of the specified container. A slot resolves to its running task, or else to the last task that ran in it; a service resolves to all of its slots.

"muster service logs" shows all containers of all attempts, and also follows new tasks.`,
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.target = args[0]
			return runContainer(cmd.Context(), env, &opts)
		},
	}
	fs := cmd.Flags()
	opts.define(env, fs)
	flags.On(fs, &opts.Details, "details", "", "show the tag, labels and variables that --log-opt adds to each line")
	flags.On(fs, &opts.previous, "previous", "p", "show the logs of the slot's most recently exited task or restarted process")
	return cmd
}

func runContainer(ctx context.Context, env *command.Env, opts *containerOptions) error {
	name, container, _ := strings.Cut(opts.target, ":")
	service, _, inService := strings.Cut(name, ".")
	if service == "" {
		return command.Misusef("%q: must be TASK or SERVICE[.SLOT], with or without :CONTAINER", opts.target)
	}
	s, err := find(ctx, env, service)
	if err != nil {
		return err
	}
	if err := s.resolve(ctx); err != nil {
		return err
	}
	if inService {
		if s.tasks = pod.Named(slices.Values(s.tasks), name, s.names.Node); len(s.tasks) == 0 {
			return fmt.Errorf("no task named %s: %w", name, errdefs.ErrNotFound)
		}
	}
	if err := s.checkContainer("container", container); err != nil {
		return err
	}
	opts.part.Container = cmp.Or(container, pod.MainName)
	s.services, s.tasks = nil, latestAttempts(s.tasks, opts.part.GetContainer(), opts.previous, opts.part.GetFollow())
	switch {
	case len(s.tasks) == 0 && opts.previous:
		return fmt.Errorf("no task of %s has run and exited: %w", name, errdefs.ErrNotFound)
	case len(s.tasks) == 0:
		return fmt.Errorf("no task of %s has started: %w", name, errdefs.ErrFailedPrecondition)
	}
	opts.Single = len(s.tasks) == 1
	if opts.previous && slices.ContainsFunc(s.tasks, func(t *clusterpb.Task) bool { return !ended(t) }) {
		return s.showPrevious(ctx, env, &opts.options)
	}
	return s.show(ctx, env, &opts.options)
}

// showPrevious shows one task at a time, because each restarted process has its own range of time.
func (s *selection) showPrevious(ctx context.Context, env *command.Env, opts *options) error {
	tasks, since, until := s.tasks, opts.part.GetSince(), opts.part.GetUntil()
	opts.part.Follow = false
	for _, t := range tasks {
		s.tasks, opts.part.Since, opts.part.Until = []*clusterpb.Task{t}, since, until
		if !ended(t) {
			inplace.SelectProcess(&opts.part, statusOf(t, opts.part.GetContainer()), true)
		}
		if err := s.show(ctx, env, opts); err != nil {
			return err
		}
	}
	return nil
}

// statusOf returns the status of the named container, or nil.
func statusOf(t *clusterpb.Task, container string) *clusterpb.ContainerStatus {
	for i, c := range t.GetSpec().GetContainers() {
		if pod.ContainerName(c) == container {
			return pod.StatusAt(t.GetStatus(), i)
		}
	}
	return nil
}

// latestAttempts returns one task per slot: the newest running task, or else the newest task that started and has
// exited. If previous is set, a running task is chosen only if the container has restarted in place. If follow is set
// and previous is not, a slot without a started task contributes a task that may still start.
func latestAttempts(tasks []*clusterpb.Task, container string, previous, follow bool) (chosen []*clusterpb.Task) {
	tasks = slices.SortedFunc(slices.Values(tasks), lifecycle.NewestFirst)
	taken := make(map[string]bool)
	choose := func(fits func(*clusterpb.Task) bool) {
		for _, t := range tasks {
			if slot := pod.Slot(t); !taken[slot] && fits(t) {
				taken[slot], chosen = true, append(chosen, t)
			}
		}
	}
	choose(func(t *clusterpb.Task) bool {
		return started(t) && !ended(t) && (!previous || statusOf(t, container).GetLastExit() != nil)
	})
	choose(func(t *clusterpb.Task) bool { return started(t) && ended(t) })
	if follow && !previous {
		choose(func(t *clusterpb.Task) bool { return !ended(t) })
	}
	return chosen
}

func started(t *clusterpb.Task) bool {
	return slices.ContainsFunc(t.GetStatus().GetContainers(), inplace.HasStarted)
}

func ended(t *clusterpb.Task) bool { return lifecycle.Ended(t.GetStatus().GetState()) }
