package frontend

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/credentials"
	"github.com/docker/cli/cli/flags"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/internal/textfile"
)

// initialize is docker.Initialize, but also reads a config.json that has a byte order mark or is encoded in UTF-16.
// Docker would ignore such a file, and "login" would overwrite it.
func initialize(docker *command.DockerCli, options *flags.ClientOptions) error {
	path := filepath.Join(config.Dir(), config.ConfigFileName)
	raw, _ := os.ReadFile(path)
	decoded := textfile.Decode(raw)
	if bytes.Equal(raw, decoded) {
		return docker.Initialize(options)
	}
	stderr := docker.Err()
	if err := docker.Initialize(options, command.WithErrorStream(io.Discard)); err != nil {
		return err
	}
	file := docker.ConfigFile()
	// Reset the credential store. Initialize ignored the file, so it chose a default store as if the config were empty.
	file.CredentialsStore = ""
	if err := file.LoadFromReader(bytes.NewReader(decoded)); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if !file.ContainsAuth() {
		file.CredentialsStore = credentials.DetectDefaultStore(file.CredentialsStore)
	}
	return command.WithErrorStream(stderr)(docker)
}

// guardFileFlags makes the flags of cmd and its subcommands reject an env file or label file whose encoding Docker's
// parsers would misread.
func guardFileFlags(cmd *cobra.Command) {
	for _, name := range []string{"env-file", "label-file", "env-from-file"} {
		if f := cmd.Flags().Lookup(name); f != nil {
			f.Value = plainFile{f.Value}
		}
	}
	for _, sub := range cmd.Commands() {
		guardFileFlags(sub)
	}
}

type plainFile struct{ pflag.Value }

// Set implements pflag.Value.
func (f plainFile) Set(path string) error {
	if err := textfile.RequirePlain(path); err != nil {
		return err
	}
	return f.Value.Set(path)
}

// unparsed matches Compose's error for a .env file that it cannot parse. That error has no type of its own, and for a
// UTF-16 file it contains the raw bytes.
var unparsed = regexp.MustCompile(`failed to read (.+?): line \d+: `)

// explainEncoding returns a clearer error if err was caused by the encoding of a .env file, and err otherwise.
func explainEncoding(err error) error {
	if m := unparsed.FindStringSubmatch(err.Error()); m != nil {
		return cmp.Or(textfile.RequirePlain(m[1]), err)
	}
	return err
}
