package frontend

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/configfile"
	"github.com/spf13/cobra"

	"github.com/muster/muster/internal/textfile"
)

// guardPrune makes the prune commands under cmd fail if pruneFilters cannot be read. Docker would continue without the
// filters, and remove the objects that they protect.
func guardPrune(cmd *cobra.Command) {
	if run := cmd.RunE; cmd.Name() == "prune" {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if err := checkPruneFilters(filepath.Join(config.Dir(), config.ConfigFileName)); err != nil {
				return fmt.Errorf("read pruneFilters: %w", err)
			}
			return run(cmd, args)
		}
	}
	for _, sub := range cmd.Commands() {
		guardPrune(sub)
	}
}

// checkPruneFilters does not use client/login, whose dependencies would slow down the start of "muster run".
func checkPruneFilters(path string) error {
	data, err := textfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file := configfile.New(path)
	if err := json.NewDecoder(bytes.NewReader(data)).Decode(file); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, entry := range file.PruneFilters {
		if !strings.Contains(entry, "=") {
			return fmt.Errorf("%s: %q must be KEY=VALUE", path, entry)
		}
	}
	return nil
}
