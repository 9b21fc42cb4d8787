package main

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	containerdlog "github.com/containerd/log"
	"github.com/docker/cli/cli/command"
	composecmd "github.com/docker/compose/v5/cmd/compose"
	"github.com/docker/compose/v5/cmd/prompt"
	"github.com/docker/compose/v5/pkg/compose"
	"github.com/docker/compose/v5/pkg/utils"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cmd/helpers/internal/frontend"
)

func composeCommand(docker *command.DockerCli, plugin *pluginDir) *cobra.Command {
	cmd := composecmd.RootCommand(docker, &composecmd.BackendOptions{
		Options: []compose.Option{compose.WithPrompt(prompt.NewPrompt(docker.In(), docker.Out()).Confirm)},
	})
	cmd.Use, cmd.Short, cmd.Long = "compose [OPTIONS] COMMAND", "Run a compose file on this node", ""
	frontend.Detach(cmd, "bridge") // this command converts projects to Kubernetes, using Docker Desktop's images
	if up, _, err := cmd.Find([]string{"up"}); err == nil {
		up.Flags().Lookup("wait").Usage = "Wait for services to be running|healthy. Implies detached mode."
	}
	decodeEnvFiles()
	prepare, projectFlags := cmd.PersistentPreRunE, cmd.Flags()
	input := newProject(docker, projectFlags, plugin)
	cmd.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if err := errors.Join(checkDotEnv(projectFlags), detachIfWaiting(cmd), pinRemoveOrphans(cmd), plugin.install(docker.ConfigFile())); err != nil {
			return err
		}
		if os.Getenv("MUSTER_STACK_BUILD") != "" { // the deploy has checked the files, and applies the keys that Compose warns about
			_ = containerdlog.SetLevel("error") //nolint:forbidigo // configures the libraries' log
		}
		return explain(input.exportDotEnv(func() error { return prepare(cmd, args) }), input)
	}
	input.adjustBefore(cmd)
	explainInput(cmd, input)
	return cmd
}

// detachIfWaiting makes "up --wait" imply --detach. Compose would also print the containers' logs, which scripts do not
// expect.
func detachIfWaiting(cmd *cobra.Command) error {
	waits, _ := cmd.Flags().GetBool("wait") // most commands have no such flag
	if cmd.Name() != "up" || !waits || cmd.Flags().Changed("detach") {
		return nil
	}
	return cmd.Flags().Set("detach", "true")
}

// pinRemoveOrphans limits COMPOSE_REMOVE_ORPHANS, which Compose applies to every command with --remove-orphans. "down"
// and "kill" take it only from the shell, and "create" and "run" ignore it. Call it before Compose exports .env.
func pinRemoveOrphans(cmd *cobra.Command) error {
	const flag = "remove-orphans"
	if !isOneOf(cmd, "create down kill run") || cmd.Flags().Changed(flag) {
		return nil
	}
	removes := isOneOf(cmd, "down kill") && utils.StringToBool(os.Getenv(composecmd.ComposeRemoveOrphans))
	return cmd.Flags().Set(flag, strconv.FormatBool(removes))
}

// isOneOf reports whether the name of cmd is among names, which are separated by spaces.
func isOneOf(cmd *cobra.Command, names string) bool {
	return slices.Contains(strings.Fields(names), cmd.Name())
}
