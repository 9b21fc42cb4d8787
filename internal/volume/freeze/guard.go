package freeze

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/wait"
)

const (
	guardCommand = "freeze-guard"
	// freezePoll is the interval at which the guard checks whether all processes have stopped.
	freezePoll = time.Millisecond
)

// request is the guard's only input. The end of the input ends the freeze.
type request struct {
	Cgroups []cgroup.Freezer
	Limit   time.Duration
}

// report is the guard's output. The guard sends one when the cgroups are frozen, and one when they are thawed.
type report struct {
	Frozen bool
	Pause  time.Duration
	// Expired and Failure are zero if the cgroups were frozen until the end of the input.
	Expired bool
	Failure string
}

// NewGuardCommand returns the hidden command that freezes and thaws cgroups for a [Freezer].
func NewGuardCommand() *cobra.Command {
	return &cobra.Command{
		Use:    guardCommand,
		Short:  "Freeze containers for a limited time (run by the daemon)",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP) // the daemon's death must not kill the guard
			return runGuard(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}

func runGuard(ctx context.Context, in io.Reader, out io.Writer) error {
	var r request
	if err := json.NewDecoder(in).Decode(&r); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	ctx, release := context.WithCancelCause(ctx)
	go func() {
		_, _ = io.Copy(io.Discard, in)
		release(io.EOF)
	}()
	ctx, cancel := context.WithTimeout(ctx, r.Limit)
	defer cancel()

	reports, start := json.NewEncoder(out), time.Now()
	err := keepFrozen(ctx, r.Cgroups, reports)
	err = errors.Join(err, thaw(r.Cgroups))
	last := report{Pause: time.Since(start), Expired: errors.Is(err, context.DeadlineExceeded)}
	if err != nil {
		last.Failure = err.Error()
	}
	return reports.Encode(last)
}

// keepFrozen freezes the cgroups, and returns nil if they are still frozen when ctx ends with the cause io.EOF.
func keepFrozen(ctx context.Context, cgroups []cgroup.Freezer, reports *json.Encoder) error {
	if err := freezeAll(ctx, cgroups); err != nil {
		return err
	}
	if err := reports.Encode(report{Frozen: true}); err != nil {
		return err
	}
	<-ctx.Done()
	if cause := context.Cause(ctx); !errors.Is(cause, io.EOF) {
		return cause
	}
	thawed, err := unfrozen(cgroups)
	if len(thawed) > 0 {
		return fmt.Errorf("another process has changed %s", thawed[0])
	}
	return err
}

func freezeAll(ctx context.Context, cgroups []cgroup.Freezer) (err error) {
	for {
		for _, c := range cgroups {
			if err := c.Freeze(); err != nil {
				return err
			}
		}
		if cgroups, err = unfrozen(cgroups); len(cgroups) == 0 {
			return err
		}
		if !wait.Sleep(ctx, freezePoll) {
			return context.Cause(ctx)
		}
	}
}

// unfrozen returns the cgroups whose processes can run.
func unfrozen(cgroups []cgroup.Freezer) (list []cgroup.Freezer, err error) {
	for _, c := range cgroups {
		frozen, err := c.Frozen()
		if err != nil {
			return nil, err
		}
		if !frozen {
			list = append(list, c)
		}
	}
	return list, nil
}

func thaw(cgroups []cgroup.Freezer) (err error) {
	for _, c := range cgroups {
		err = errors.Join(err, c.Thaw())
	}
	return err
}
