package noun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/flags"
)

// Inspect defines the inspect command for objects of type T, which are read with a client C.
type Inspect[C, T any] struct {
	// Connect returns the client.
	Connect func() (C, error)
	// Get reads an object by the name or ID that the user gave.
	Get func(ctx context.Context, client C, name string) (T, error)
	// Shape returns the object's representation for JSON and templates.
	Shape func(T) any
	// Pretty writes an object in human-readable form.
	Pretty func(w io.Writer, t T, now time.Time)
}

// Command finishes setting up cmd, which must already have its names, help text and arguments.
func (i Inspect[C, T]) Command(env *command.Env, cmd *cobra.Command) *cobra.Command {
	var (
		format string
		pretty bool
	)
	cmd.Flags().StringVarP(&format, "format", "f", "", `output format: json, pretty or a Go template`)
	flags.On(cmd.Flags(), &pretty, "pretty", "", "print in a human-friendly format instead of JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if pretty && format != "" {
			return command.Misusef("--pretty and --format cannot be used together")
		}
		if pretty = pretty || format == "pretty"; !pretty {
			if err := render.CheckInspect(format, "json, pretty"); err != nil {
				return err
			}
		}
		client, err := i.Connect()
		if err != nil {
			return err
		}
		get := func(name string) (T, error) { return i.Get(cmd.Context(), client, name) }
		if pretty {
			return i.pretty(env, args, get)
		}
		return i.json(env, args, format, get)
	}
	return cmd
}

// pretty prints the objects that exist, separated by blank lines.
func (i Inspect[C, T]) pretty(env *command.Env, names []string, get func(string) (T, error)) error {
	shown := false
	return ForEach(names, func(name string) error {
		object, err := get(name)
		if err != nil {
			return err
		}
		if shown {
			fmt.Fprintln(env.Out)
		}
		shown = true
		i.Pretty(env.Out, object, env.Now())
		return nil
	})
}

// json prints the objects that exist. If there are none and no format is set, it prints an empty list, as Docker does.
func (i Inspect[C, T]) json(env *command.Env, names []string, format string, get func(string) (T, error)) error {
	var shapes []any
	err := ForEach(names, func(name string) error {
		object, err := get(name)
		if err == nil {
			shapes = append(shapes, i.Shape(object))
		}
		return err
	})
	return errors.Join(err, render.Inspect(env.Out, format, shapes))
}
