// Command compat reports the features of a release that are missing from the source tree: exported Go identifiers,
// commands, flags, daemon options, output fields, metrics and routes.
//
//	compat RELEASE_DIR
//	compat -list
//
// It runs in the root of the repository. RELEASE_DIR holds the source of a release; "make compat" provides that
// directory. Each run derives the features of both the release and the tree from source, so there is no baseline file
// to regenerate. With -list, compat prints the features of the tree, other than Go identifiers.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sync/errgroup"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("usage: compat RELEASE_DIR | compat -list")
	}
	if args[0] == "-list" {
		current, err := load(ctx, ".")
		if err != nil {
			return err
		}
		return writeLines(out, current.features().without(nil))
	}
	var released, current *tree
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) { released, err = load(ctx, args[0]); return err })
	g.Go(func() (err error) { current, err = load(ctx, "."); return err })
	if err := g.Wait(); err != nil {
		return err
	}
	breaks, err := compare(released, current)
	if err != nil || len(breaks) == 0 {
		return err
	}
	return errors.Join(writeLines(out, breaks), fmt.Errorf("incompatible changes: %d; see docs/reference/compatibility.md", len(breaks)))
}

// compare returns one line for each incompatible change.
func compare(released, current *tree) ([]string, error) {
	promised := released.features()
	if err := promised.checkComplete(); err != nil {
		return nil, err
	}
	var removed []string
	for _, line := range promised.without(current.features()) {
		removed = append(removed, line+": removed or changed")
	}
	return slices.Concat(apiChanges(released, current), removed), nil
}

func writeLines(out io.Writer, lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(out, line); err != nil {
			return err
		}
	}
	return nil
}
