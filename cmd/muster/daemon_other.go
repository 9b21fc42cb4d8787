//go:build !linux

package main

import (
	"errors"

	"github.com/spf13/cobra"
)

func daemonCommands() []*cobra.Command {
	return []*cobra.Command{{
		Use:                "daemon",
		Short:              "Run a node (Linux only)",
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return errors.New(`the daemon runs only on Linux: connect to a cluster with a context (see "muster context --help")`)
		},
	}}
}
