package daemon

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/containerd/errdefs"
)

// binDir finds the directory with containerd.
func binDir(cfg Config) (string, error) {
	if cfg.BinDir != "" {
		return filepath.Abs(cfg.BinDir)
	}
	places, err := binaryDirs()
	if err != nil {
		return "", err
	}
	if path := findBinary(places, "containerd"); path != "" {
		return filepath.Dir(path), nil
	}
	return "", fmt.Errorf("containerd was not found in %s, %s or PATH: run \"make build\", specify its directory with --bin-dir, or use a running containerd with --containerd: %w",
		places[0], places[1], errdefs.ErrNotFound)
}

// initBinary returns the init binary for containers that request one, searching BinDir first. It
// returns "" if there is none; such containers are then rejected.
func initBinary(cfg Config) (string, error) {
	path, err := helperBinary(cfg, "muster-init")
	if errdefs.IsFailedPrecondition(err) {
		return "", nil
	}
	return path, err
}

// helperBinary finds a binary that is installed with muster, searching BinDir first. A missing binary is a
// FailedPrecondition.
func helperBinary(cfg Config, name string) (string, error) {
	places, err := binaryDirs()
	if err != nil {
		return "", err
	}
	if cfg.BinDir != "" {
		places = append([]string{cfg.BinDir}, places...)
	}
	path := findBinary(places, name)
	if path == "" {
		return "", fmt.Errorf("%s was not found in %s or PATH on node %s: install it with muster, or run \"make build\": %w",
			name, strings.Join(places, ", "), cfg.Name, errdefs.ErrFailedPrecondition)
	}
	return filepath.Abs(path)
}

// binaryDirs returns the directories to search for the binaries that are built with muster. The install location
// comes first, because the directory of an installed muster, such as /usr/bin, may contain Docker's containerd and runc.
func binaryDirs() ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the muster binary: %w", err)
	}
	exeDir := filepath.Dir(self)
	return []string{filepath.Join(exeDir, "..", "lib", "muster"), exeDir}, nil
}

// findBinary returns the path of a binary in one of dirs or in PATH, or "" if it is not found.
func findBinary(dirs []string, name string) string {
	for _, dir := range dirs {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err == nil {
			return filepath.Clean(path)
		}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return ""
	}
	return path
}
