package main

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/daemon"
	"github.com/muster/muster/internal/host/crun"
	"github.com/muster/muster/internal/volume/freeze"
)

func daemonCommands() []*cobra.Command {
	return []*cobra.Command{
		daemon.NewCommand(version), daemon.NewLoggerCommand(), daemon.NewResolverCommand(), daemon.NewWireguardCommand(), daemon.NewProxyCommand(),
		crun.NewProbeCommand(), freeze.NewGuardCommand(),
	}
}
