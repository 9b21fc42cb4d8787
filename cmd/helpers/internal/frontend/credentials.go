package frontend

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/config/configfile"
	"github.com/spf13/cobra"
)

const (
	// registryCommands are the names of the commands that may read or store registry logins.
	registryCommands = "bake build create login logout publish pull push run scale search up watch"
	helperPrefix     = "docker-credential-"
	// desktopTimeout limits the test of Docker Desktop's helper.
	desktopTimeout = 10 * time.Second
)

// guardCredentials makes the commands under cmd ignore credential helpers that cannot run, such as the one that Docker
// Desktop leaves in config.json when it is removed. Docker's code would fail, even for a public image.
func guardCredentials(cmd *cobra.Command, docker command.Cli) {
	if run := cmd.RunE; run != nil && slices.Contains(strings.Fields(registryCommands), cmd.Name()) {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			warnings := io.Writer(docker.Err())
			if cmd.Name() == "bake" { // Compose has printed the warnings, and parses this output
				warnings = io.Discard
			}
			dropBrokenStore(cmd.Context(), docker.ConfigFile(), warnings)
			if savesFile := cmd.Name() == "login" || cmd.Name() == "logout"; !savesFile {
				dropMissingHelpers(docker.ConfigFile(), warnings)
			}
			return run(cmd, args)
		}
	}
	for _, sub := range cmd.Commands() {
		guardCredentials(sub, docker)
	}
}

func dropBrokenStore(ctx context.Context, file *configfile.ConfigFile, warnings io.Writer) {
	store := file.CredentialsStore
	var problem string
	switch {
	case store == "":
		return
	case !isInstalled(store):
		problem = "is not installed"
	case strings.HasPrefix(store, "desktop") && desktopFails(ctx, store):
		problem = "fails"
	default:
		return
	}
	file.CredentialsStore = ""
	fmt.Fprintf(warnings, "muster: warning: ignoring \"credsStore\" in %s, because %q %s\n", file.Filename, helperPrefix+store, problem)
}

func dropMissingHelpers(file *configfile.ConfigFile, warnings io.Writer) {
	for _, helper := range slices.Compact(slices.Sorted(maps.Values(file.CredentialHelpers))) {
		if helper == "" || isInstalled(helper) { // an empty name selects the logins in the file
			continue
		}
		maps.DeleteFunc(file.CredentialHelpers, func(_, name string) bool { return name == helper })
		fmt.Fprintf(warnings, "muster: warning: ignoring entries of \"credHelpers\" in %s, because %q is not installed\n", file.Filename, helperPrefix+helper)
	}
}

func isInstalled(helper string) bool {
	_, err := exec.LookPath(helperPrefix + helper)
	return err == nil
}

// desktopFails tests Docker Desktop's helper, which can remain installed without its backend, as in WSL. It requests a
// login that cannot exist, so that no keychain prompts. A helper that is only slow does not count as failing.
func desktopFails(ctx context.Context, helper string) bool {
	ctx, cancel := context.WithTimeout(ctx, desktopTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, helperPrefix+helper, "get")
	cmd.Stdin, cmd.WaitDelay = strings.NewReader("muster.invalid"), time.Second
	output, err := cmd.Output()
	return err != nil && ctx.Err() == nil && !strings.Contains(string(output), "credentials not found")
}
