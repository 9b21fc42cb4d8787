package image

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/image"
)

type loadOptions struct {
	input string
	quiet bool
}

func newLoadCommand(env *command.Env) *cobra.Command {
	var opts loadOptions
	cmd := &cobra.Command{
		Use:   "load [OPTIONS] [FILE|-]",
		Short: "Load images from a tar archive",
		Long: "Load images into this node from a tar archive, as written by \"docker save\" or OCI tools.\n" +
			"Other nodes fetch them from this node when a task needs them.",
		Args: command.MaxArgs(1),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault // a file
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				if opts.input != "" && opts.input != args[0] {
					return command.Misusef("--input %q and the argument %q specify different files", opts.input, args[0])
				}
				opts.input = args[0]
			}
			return runLoad(cmd.Context(), env, opts)
		},
	}
	cmd.Flags().StringVarP(&opts.input, "input", "i", "", "file to read, - for standard input (default standard input)")
	flags.On(cmd.Flags(), &opts.quiet, "quiet", "q", "suppress progress output")
	return cmd
}

func runLoad(ctx context.Context, env *command.Env, opts loadOptions) error {
	in := env.In
	if opts.input != "" && opts.input != "-" {
		f, err := open(opts.input)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	} else if f, ok := in.(*os.File); ok && isTerminal(f) {
		return command.Misusef("standard input is a terminal: specify a file, or pipe one in")
	}
	node, err := env.Images()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	progress, err := client.LoadImage(ctx, node, in)
	if err != nil {
		return err
	}
	images, err := watch(env, opts.quiet, progress)
	if err != nil {
		return fmt.Errorf("load image: %w", err)
	}
	for _, i := range images {
		fmt.Fprintf(env.Out, "Loaded image: %s\n", image.Familiar(i.GetName()))
	}
	return nil
}

// open opens an archive to read.
func open(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, command.Misusef("load image: %w", err)
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		_ = f.Close()
		return nil, command.Misusef("load image: %s is a directory: specify a tar archive, such as the output of \"docker save\"", path)
	}
	return f, nil
}
