package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/docker/buildx/version"
	"github.com/docker/cli/cli-plugins/metadata"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/config/configfile"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cmd/helpers/internal/frontend"
)

// pluginName is the file that Compose looks for in the plugin directories of the docker CLI.
const pluginName = metadata.NamePrefix + "buildx"

// pluginDir is a temporary directory in which this binary has the name pluginName. It also contains the files that are
// generated for Compose.
type pluginDir struct {
	path     string
	hasFiles bool
	// secrets are deleted files, which exist while they are open.
	secrets []*os.File
}

// install creates the directory and makes it the first plugin directory that Compose searches. config is not saved.
func (d *pluginDir) install(config *configfile.ConfigFile) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if d.path, err = os.MkdirTemp("", "muster-compose-"); err != nil {
		return err
	}
	config.CLIPluginsExtraDirs = slices.Insert(config.CLIPluginsExtraDirs, 0, d.path)
	link := filepath.Join(d.path, pluginName)
	if runtime.GOOS == "windows" { // use a hard link, because symbolic links need a privilege on Windows
		return os.Link(self, link+".exe")
	}
	return os.Symlink(self, link)
}

// write creates a file that only the user can read, and returns its path. pattern is that of [os.CreateTemp].
func (d *pluginDir) write(pattern string, content []byte) (string, error) {
	f, err := os.CreateTemp(d.path, pattern)
	if err != nil {
		return "", err
	}
	d.hasFiles = true
	_, err = f.Write(content)
	return f.Name(), errors.Join(err, f.Close())
}

// writeSecret is like write. On Linux, the file has no name in the directory, so that it cannot outlive a killed process.
func (d *pluginDir) writeSecret(pattern string, content []byte) (string, error) {
	path, err := d.write(pattern, content)
	if err != nil || runtime.GOOS != "linux" {
		return path, err
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	d.secrets = append(d.secrets, f)
	return fmt.Sprint("/proc/self/fd/", f.Fd()), os.Remove(path)
}

func (d *pluginDir) remove() { _ = os.RemoveAll(d.path) }

// runPlugin serves the two calls that Compose makes: the request for metadata, and "bake".
func runPlugin(args []string) int {
	if slices.Equal(args, []string{metadata.MetadataSubcommandName}) {
		if err := json.NewEncoder(os.Stdout).Encode(metadata.Metadata{SchemaVersion: "0.1.0", Vendor: "muster", Version: version.Version}); err != nil {
			return frontend.Report(os.Stderr, err)
		}
		return 0
	}
	return frontend.Program{
		Commands: func(docker *command.DockerCli) []*cobra.Command { return buildx(docker, "bake") },
		Report: func(w io.Writer, err error) int {
			// Compose reports this output as its own error, so print the error message first.
			fmt.Fprintln(w, err)
			printSources(w, err)
			return 1
		},
	}.Run(args)
}
