package main

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/muster/muster/internal/programs"
)

const stagingPattern = ".build-*"

// createStaging also checks that the prefix is writable. The directory is in the prefix, so that a rename installs a file.
func (b *builder) createStaging() error {
	lib := filepath.Join(b.prefix, "lib", "muster")
	for _, dir := range []string{filepath.Join(b.prefix, "bin"), lib} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		probe, err := os.MkdirTemp(dir, stagingPattern)
		if err != nil {
			return err
		}
		os.Remove(probe)
	}
	// A killed build leaves its directory. So does a build on Windows that has replaced a running program.
	leftovers, _ := fs.Glob(os.DirFS(lib), stagingPattern) // the pattern is valid
	for _, name := range leftovers {
		os.RemoveAll(filepath.Join(lib, name))
	}
	var err error
	b.staging, err = os.MkdirTemp(lib, stagingPattern)
	return err
}

// install moves the staged files into the prefix. It removes the programs of other architectures, which are outdated.
func (b *builder) install(targets []target) error {
	for _, arch := range programs.Arches() {
		dir := programs.ServerDir(arch)
		if !slices.Contains(b.arches, arch) {
			if err := os.RemoveAll(filepath.Join(b.prefix, dir)); err != nil {
				return err
			}
			continue
		}
		if err := os.WriteFile(filepath.Join(b.staging, dir, programs.VersionFile), []byte(b.version+"\n"), 0o644); err != nil {
			return err
		}
		if err := b.replace(dir); err != nil {
			return err
		}
	}
	for _, t := range targets {
		if t.path != clientPath(thisComputer(), t.Name) {
			continue
		}
		if err := b.replace(t.path); err != nil {
			return err
		}
	}
	return nil
}

// replace moves the installed file or directory aside first. Windows can rename a running program, but cannot delete it.
func (b *builder) replace(path string) error {
	staged, installed := filepath.Join(b.staging, path), filepath.Join(b.prefix, path)
	if err := os.Rename(installed, staged+".old"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(staged, installed)
}

func linkOrCopy(from, to string) error {
	if os.Link(from, to) == nil {
		return nil
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o755)
}

// report prints the result, and the remedy if the command "muster" would not run the new client.
func (b *builder) report() {
	client := filepath.Join(b.prefix, clientPath(thisComputer(), programs.Muster))
	servers := ""
	if len(b.arches) > 0 {
		servers = ", with the programs for " + strings.Join(b.arches, " and ") + " servers"
	}
	b.printf("Installed muster %s as %s%s.", b.version, client, servers)
	found, err := exec.LookPath(programs.Muster)
	if err == nil && isSameFile(found, client) {
		return
	}
	if err == nil {
		b.printf("warning: the command muster runs another installation, %s", found)
	}
	b.printf("Add the directory to PATH, here and in your shell's profile:\n  %s", pathCommand(thisComputer(), filepath.Dir(client)))
}

func isSameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}

// pathCommand returns the command of PowerShell or a POSIX shell that puts a directory first in PATH.
func pathCommand(client platform, dir string) string {
	if client.os == "windows" {
		return "$env:Path = '" + strings.ReplaceAll(dir, "'", "''") + ";' + $env:Path"
	}
	return "export PATH='" + strings.ReplaceAll(dir, "'", `'\''`) + `':"$PATH"`
}
