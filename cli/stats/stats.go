// Package stats implements the commands that show task resource usage: "stats" and "service top".
package stats

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/samplecmd"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/duration"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/usage"
)

const (
	// refreshPeriod is how often the table is refreshed when streaming.
	refreshPeriod = 2 * time.Second
	clearScreen   = "\x1b[H\x1b[J"
)

type options struct {
	all, noStream, noTrunc bool
	format                 string
	// since selects the history of tasks, which lasts an hour. week has the flags for any other period.
	since time.Duration
	week  samplecmd.Options
}

// New returns the stats command.
func New(env *command.Env) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "stats [OPTIONS] [SERVICE|NODE|TASK...]",
		Short: "Show the resource usage of tasks",
		Long: `Show the resource usage of all tasks in the cluster, or of the specified services, nodes or tasks.

A node that does not respond is skipped with a warning. "muster stats self" queries only
this node, so it works on a worker and without a leader.

--since with a duration of up to 1h shows the history of each task. Any other period of
the last week shows the history of services, routes, disks and volumes.`,
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), env, args) },
	}
	fs := cmd.Flags()
	flags.On(fs, &o.all, "all", "a", "also show tasks that exited within the last hour")
	flags.On(fs, &o.noStream, "no-stream", "", "print one table and exit")
	flags.On(fs, &o.noTrunc, "no-trunc", "", "do not truncate output")
	fs.StringVar(&o.format, "format", "", `output format: table, "table TEMPLATE", json, raw or a Go template`)
	flags.Var(fs, "since", "", "print the history since a time (03:00) or for a duration (42m, 7d), and exit", sinceKind(env), func(s start) {
		o.since, o.week.Since = s.window, s.at
	})
	flags.Var(fs, "until", "", "print the history before a time or a relative time, and exit", logprint.TimeKind(env), flags.Into(&o.week.Until))
	flags.Var(fs, "step", "", "interval that each line of the history covers (default 10s for tasks, or a line for each change)", flags.AtLeast(usage.Period), flags.Into(&o.week.Step))
	return cmd
}

// start is the value of --since. window is set if it is a duration for which nodes keep the history of tasks.
type start struct {
	at     *timestamppb.Timestamp
	window time.Duration
}

func sinceKind(env *command.Env) flags.Kind[start] {
	return flags.Kind[start]{Name: "duration", Parse: func(s string) (start, error) {
		at, err := logprint.TimeKind(env).Parse(s)
		switch d, notDuration := duration.Parse(s); {
		case err != nil || notDuration != nil || d > usage.Retention:
			return start{at: at}, err
		case d < usage.Period:
			return start{}, errors.New("must be a time, or a duration of at least 10s")
		default:
			return start{at, d}, nil
		}
	}}
}

func (o options) table() render.Table {
	if o.since > 0 {
		return historyTable
	}
	return currentTable
}

func (o options) run(ctx context.Context, env *command.Env, args []string) error {
	step := o.week.Step.AsDuration()
	switch {
	case o.week.Until != nil || o.week.Since != nil && o.since == 0:
		o.week.Format = o.format
		return showWeek(ctx, env, &o.week, args)
	case step > 0 && o.since == 0:
		return command.Misusef("--step requires --since")
	case step > usage.Retention:
		return command.Misusef("--step %s: must be from 10s to 1h for the history of tasks", step)
	}
	if err := o.table().Check(o.format); err != nil {
		return err
	}
	q, err := newQuery(ctx, env, args)
	if err != nil {
		return err
	}
	q.ended, q.window, q.step = o.all, o.since, step
	first, err := q.first(ctx)
	if err != nil {
		return err
	}
	if o.since == 0 && !o.noStream {
		return o.stream(ctx, env, q, first)
	}
	defer first.warn(env, nil)
	if o.since > 0 && o.format == "" {
		defer fmt.Fprintln(env.Err, `The history of tasks starts when their node's daemon starts. Add "--until 0s" for the stored history of services, routes and disks.`)
	}
	if o.since > 0 {
		return historyTable.Write(env.Out, o.format, historyRows(first.tasks, o.noTrunc))
	}
	return currentTable.Write(env.Out, o.format, currentRows(first.tasks, o.noTrunc))
}

// stream prints the initial result, and then new results until ctx is done. On a terminal each table
// replaces the previous one.
func (o options) stream(ctx context.Context, env *command.Env, q *query, a result) error {
	redraws := env.Width > 0 && env.Screen != nil && (o.format == "" || strings.HasPrefix(o.format, "table"))
	var shown []string // the warnings that are still visible
	for ctx.Err() == nil {
		var frame bytes.Buffer // written in one call to avoid flicker
		if redraws {
			frame.WriteString(clearScreen)
			shown = nil
		}
		if err := currentTable.Write(&frame, o.format, currentRows(a.tasks, o.noTrunc)); err != nil {
			return err
		}
		if _, err := frame.WriteTo(env.Out); err != nil {
			return err
		}
		shown = a.warn(env, shown)
		if !wait.Sleep(ctx, refreshPeriod) {
			return ctx.Err()
		}
		q.refreshNodes(ctx)
		a = q.collect(ctx)
		if n := len(a.warnings); n > 0 && n == a.queried && command.IsDenied(a.warnings[0]) {
			return a.warnings[0]
		}
	}
	return ctx.Err()
}

// warn prints the warnings that have not been shown yet, and returns all warnings.
func (a result) warn(env *command.Env, shown []string) (all []string) {
	for _, err := range a.warnings {
		text := command.Text(err)
		if !slices.Contains(shown, text) {
			env.Warn(text)
		}
		all = append(all, text)
	}
	return all
}
