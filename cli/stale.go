package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/call"
)

// staleReads lists the commands that only read cluster state, keyed by parent command.
var staleReads = map[string][]string{
	"muster":         {"inspect"},
	"muster config":  {"ls", "inspect"},
	"muster network": {"ls", "inspect"},
	"muster node":    {"ls", "inspect", "ps"},
	"muster route":   {"ls", "ca"},
	"muster secret":  {"ls", "inspect"},
	"muster service": {"ls", "inspect", "ps", "history", "runs"},
	"muster stack":   {"ls", "ps", "services", "history"},
	"muster task":    {"ls", "inspect"},
	"muster volume":  {"ls", "inspect"},
}

// addStale adds the --stale flag to the staleReads commands under parent.
func addStale(parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		if !slices.Contains(staleReads[parent.CommandPath()], cmd.Name()) {
			addStale(cmd)
			continue
		}
		var stale bool
		flags.On(cmd.Flags(), &stale, "stale", "", "read the connected manager's local state, which may be out of date; works without a quorum")
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if stale {
				cmd.SetContext(call.AcceptStale(cmd.Context()))
			}
			return run(cmd, args)
		}
	}
}
