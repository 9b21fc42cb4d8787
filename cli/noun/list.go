package noun

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
)

// List defines the list command for objects of type T, which are found with a client C.
type List[C, T any] struct {
	// Connect returns the client.
	Connect func() (C, error)
	// Table returns the columns. A list with an ID column also has --quiet.
	Table func() render.Table
	// Filters are the keys of --filter. The flag is defined only if Filters is not empty.
	Filters []filter.Filter[T]
	// Find returns the objects that the arguments name. If it returns both a non-nil list and an error, the list is
	// printed first, even if the list is empty.
	Find func(ctx context.Context, client C, args []string, filters filter.Values) ([]T, error)
	// Compare orders the objects; nil leaves them as they were found.
	Compare func(a, b T) int
	// Rows converts the objects to rows. See Each for one row per object.
	Rows func([]T) []render.Row
	// Notes returns lines to print on standard error below the table. They are omitted with --format or --quiet. Notes
	// may be nil.
	Notes func([]T) []string
}

// Command finishes setting up cmd, which must already have its names, help text, arguments and any
// flags of its own.
func (l List[C, T]) Command(env *command.Env, cmd *cobra.Command) *cobra.Command {
	var (
		filters filter.Values
		format  string
		quiet   bool
	)
	fs := cmd.Flags()
	if len(l.Filters) > 0 {
		filters = flag(fs, l.Filters)
	}
	fs.StringVar(&format, "format", "", `output format: table, "table TEMPLATE", json, raw or a Go template`)
	if slices.ContainsFunc(l.Table(), func(c render.Column) bool { return c.Field == "ID" }) {
		flags.On(fs, &quiet, "quiet", "q", "show only IDs")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := filter.Check(l.Filters, filters); err != nil {
			return err
		}
		if err := l.Table().Check(format); err != nil {
			return err
		}
		if quiet {
			format = "{{.ID}}"
		}
		return l.run(cmd.Context(), env, args, filters, format)
	}
	return cmd
}

func (l List[C, T]) run(ctx context.Context, env *command.Env, args []string, filters filter.Values, format string) error {
	client, err := l.Connect()
	if err != nil {
		return err
	}
	found, err := l.Find(ctx, client, args, filters)
	if err != nil && found == nil {
		return err
	}
	found = slices.DeleteFunc(found, func(t T) bool { return !filter.Selected(l.Filters, filters, t) })
	if l.Compare != nil {
		slices.SortFunc(found, l.Compare)
	}
	err = errors.Join(err, l.Table().Write(env.Out, format, l.Rows(found)))
	if l.Notes != nil && format == "" {
		for _, note := range l.Notes(found) {
			fmt.Fprintln(env.Err, note)
		}
	}
	return err
}

// Each returns a Rows function that produces one row per object.
func Each[T any](row func(T) render.Row) func([]T) []render.Row {
	return func(list []T) (rows []render.Row) {
		for _, t := range list {
			rows = append(rows, row(t))
		}
		return rows
	}
}
