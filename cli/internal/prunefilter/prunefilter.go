// Package prunefilter combines the --filter flag of a prune command with the pruneFilters in Docker's config.json.
package prunefilter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/client/login"
)

// Flag defines --filter with the allowed keys. When the command runs, the result also contains the configured filters.
func Flag(env *command.Env, cmd *cobra.Command, allowed ...string) filter.Values {
	values := render.PruneFlag(cmd.Flags(), allowed...)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		configured, err := login.PruneFilters(env.Getenv)
		if err != nil {
			return err
		}
		return merge(values, configured, allowed)
	}
	return values
}

// merge adds the configured filters to values. As in Docker, "label" and "label!" on the command line override their
// opposites. A filter protects objects, so one that the command cannot apply is an error.
func merge(values filter.Values, configured, allowed []string) error {
	overridden := filter.Values{"label": values["label!"], "label!": values["label"]}
	for _, entry := range configured {
		key, value, ok := strings.Cut(entry, "=")
		if !ok || !slices.Contains(allowed, key) {
			return fmt.Errorf("pruneFilters in Docker's config.json: %q must be KEY=VALUE with one of the keys %s", entry, strings.Join(allowed, ", "))
		}
		if !slices.Contains(overridden[key], value) {
			values[key] = append(values[key], value)
		}
	}
	return nil
}
