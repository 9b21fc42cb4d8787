package main

import (
	"os"
	"path/filepath"
	"testing"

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
