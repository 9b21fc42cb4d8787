package frontend

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/internal/duration"
)

// acceptDays makes the duration flags of cmd and its subcommands accept the unit d (days), as muster's own flags do.
// Docker's packages accept only Go's syntax.
func acceptDays(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Value.Type() == "duration", f.Name == "since", f.Name == "until":
			f.Value = rewritingValue{f.Value, duration.Expand}
		case f.Name == "filter":
			f.Value = rewritingValue{f.Value, expandFilter}
		}
	})
	for _, c := range cmd.Commands() {
		acceptDays(c)
	}
}

// expandFilter converts the unit d (days) in an age filter to Go's duration syntax.
func expandFilter(filter string) string {
	if key, value, ok := strings.Cut(filter, "="); ok && (key == "until" || key == "unused-for") {
		return key + "=" + duration.Expand(value)
	}
	return filter
}

// rewritingValue is a flag value that rewrites its text before it is parsed.
type rewritingValue struct {
	pflag.Value
	rewrite func(string) string
}

// Set implements [pflag.Value].
func (v rewritingValue) Set(text string) error { return v.Value.Set(v.rewrite(text)) }
