// Command muster-container uses the packages of the docker CLI to implement muster's commands for standalone
// containers, as well as login, logout, import and search. It does not link Buildx or Compose, so that "muster run"
// starts quickly.
package main

import (
	"os"
	_ "unsafe" // for go:linkname

	"github.com/docker/cli/cli/command"
	_ "github.com/docker/cli/cli/command/container" // these three register their commands
	_ "github.com/docker/cli/cli/command/image"
	_ "github.com/docker/cli/cli/command/registry"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cmd/helpers/internal/frontend"
)

// registered returns the constructors of the imported packages' commands. The only exported accessor,
// cli/command/commands, would also link SwarmKit and every other command.
//
//go:linkname registered github.com/docker/cli/internal/commands.Commands
func registered() []func(command.Cli) *cobra.Command

func main() {
	os.Exit(frontend.Program{Commands: commands, Report: frontend.Report}.Run(os.Args[1:]))
}

func commands(docker *command.DockerCli) (all []*cobra.Command) {
	for _, construct := range registered() {
		switch cmd := construct(docker); cmd.Name() {
		case "build", "history", "images", "load", "pull", "push", "rmi", "save", "tag": // implemented by muster or muster-compose
		case "container":
			// Also add "container inspect" and "container prune" as top-level commands, because Docker has no top-level
			// form of them.
			all = append(all, cmd)
			all = append(all, frontend.Detach(construct(docker), "inspect", "prune")...)
		case "image":
			all = append(all, frontend.Group("image", cmd.Short, frontend.Detach(cmd, "import")...))
		case "login":
			all = append(all, rewordLogin(docker, cmd))
		default:
			all = append(all, cmd)
		}
	}
	return all
}
