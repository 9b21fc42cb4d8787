// Command muster-compose implements "muster compose" with Docker Compose, and "muster build" and "muster
// builder" with Buildx. They share most of their dependencies, so they share one binary. Under the name
// docker-buildx it is the plugin that Compose runs to build images.
package main

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cmd/helpers/internal/frontend"
)

func main() { os.Exit(run(os.Args[0], os.Args[1:])) }

func run(name string, args []string) int {
	configureBuildx()
	if strings.HasPrefix(filepath.Base(name), pluginName) {
		return runPlugin(args)
	}
	var plugin pluginDir
	defer plugin.remove()
	return frontend.Program{Commands: allCommands(&plugin), Report: report}.Run(args)
}

func allCommands(plugin *pluginDir) func(*command.DockerCli) []*cobra.Command {
	return func(docker *command.DockerCli) []*cobra.Command {
		return append(buildCommands(docker), composeCommand(docker, plugin))
	}
}
