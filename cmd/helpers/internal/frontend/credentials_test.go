package frontend

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/config"
	"github.com/spf13/cobra"
)

func TestUnusableCredentialHelpersAreIgnored(t *testing.T) {
	t.Setenv(hostVar, "unix://"+filepath.Join(t.TempDir(), "unused.sock"))
	defer config.SetDir(config.Dir())
	const working = `read -r key; [ "$key" = a.example ] || { echo credentials not found in native keychain; exit 1; }; echo '{"Username":"u","Secret":"kept"}'`
	for name, c := range map[string]struct{ command, config, helper, password, warning string }{
		"removed Docker Desktop": {"build", `{"credsStore": "desktop", "currentContext": "desktop-linux"}`, "", "", `"credsStore" in `},
		"stopped Docker Desktop": {"run", `{"credsStore": "desktop"}`, "exit 1", "", `"docker-credential-desktop" fails`},
		"working Docker Desktop": {"up", `{"credsStore": "desktop"}`, working, "kept", ""},
		"login in the file":      {"login", `{"credsStore": "gone", "auths": {"a.example": {"auth": "YTpi"}}}`, "", "b", "config.json"},
		"registry's helper":      {"pull", `{"credHelpers": {"a.example": "gone"}}`, "", "", `"credHelpers" in `},
		"Compose's plugin":       {"bake", `{"credsStore": "desktop"}`, "", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("PATH", dir)
			config.SetDir(dir)
			_ = os.WriteFile(filepath.Join(dir, config.ConfigFileName), []byte(c.config), 0o600)
			if c.helper != "" {
				_ = os.WriteFile(filepath.Join(dir, helperPrefix+"desktop"), []byte("#!/bin/sh\n"+c.helper), 0o700)
			}
			var warnings strings.Builder
			status := Program{Report: Report, Commands: func(docker *command.DockerCli) []*cobra.Command {
				_ = command.WithErrorStream(&warnings)(docker)
				return []*cobra.Command{{Use: c.command, RunE: func(*cobra.Command, []string) error {
					login, err := docker.ConfigFile().GetAuthConfig("a.example")
					if login.Password != c.password {
						t.Errorf("got the password %q", login.Password)
					}
					return err
				}}}
			}}.Run([]string{c.command})
			if got := warnings.String(); status != 0 || !strings.Contains(got, c.warning) || c.warning == "" && got != "" {
				t.Errorf("status %d after %q", status, got)
			}
		})
	}
}
