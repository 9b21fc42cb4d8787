package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/config/configfile"

	"github.com/muster/muster/cmd/helpers/internal/frontendtest"
)

func TestHelp(t *testing.T) {
	frontendtest.CheckHelp(t, allCommands(new(pluginDir)), "build builder compose image")
}

func TestOwnPluginComesFirst(t *testing.T) {
	var plugin pluginDir
	config := configfile.ConfigFile{CLIPluginsExtraDirs: []string{t.TempDir()}}
	if err := plugin.install(&config); err != nil {
		t.Fatal(err)
	}
	self, _ := os.Executable()
	if target, err := os.Readlink(filepath.Join(config.CLIPluginsExtraDirs[0], pluginName)); target != self {
		t.Errorf("the first plugin is %q (%v), want %s", target, err, self)
	}
	plugin.remove()
	if _, err := os.Stat(plugin.path); !os.IsNotExist(err) {
		t.Errorf("the directory was not removed: %v", err)
	}
}

func TestUpWaitImpliesDetach(t *testing.T) {
	docker, err := command.NewDockerCli()
	if err != nil {
		t.Fatal(err)
	}
	for flags, want := range map[string]bool{"--wait": true, "--wait --detach=false": false, "--build": false} {
		up, _, err := composeCommand(docker, new(pluginDir)).Find([]string{"up"})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(up.Flags().Parse(strings.Fields(flags)), detachIfWaiting(up)); err != nil {
			t.Fatal(err)
		}
		if got, err := up.Flags().GetBool("detach"); got != want || err != nil {
			t.Errorf("up %s: detach is %t: %v", flags, got, err)
		}
	}
}
