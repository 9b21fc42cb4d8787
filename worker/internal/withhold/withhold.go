// Package withhold keeps secret arguments and variables from containerd, which writes every OCI spec to disk.
//
// containerd receives placeholders. Its shim calls runc through a wrapper, which substitutes the values when it creates
// the container or executes a process in it. The wrapper and the values are on a tmpfs. The wrapper is a script, so
// that it works with an external containerd, and after the muster binary has been replaced by any other version.
package withhold

import (
	"crypto/rand"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
)

//go:embed runc.sh
var wrapper []byte

// Apply replaces the arguments and variables of s that are not in public with placeholders, and writes their values and
// the wrapper to dir. Afterward, only [Runtime] can run the container.
func Apply(s *specs.Spec, public []string, dir string) error {
	if _, err := exec.LookPath("awk"); err != nil {
		return fmt.Errorf("install awk on this node to pass secrets as variables: %w", err)
	}
	// The delimiter is random, so that a user cannot put a placeholder into a field that the managers have authorized.
	delimiter := rand.Text()
	lines := []string{delimiter}
	hide := func(value string) string {
		quoted, _ := json.Marshal(value) // cannot fail for a string
		lines = append(lines, string(quoted[1:len(quoted)-1]))
		return delimiter + strconv.Itoa(len(lines)) + delimiter
	}
	// Without the wrapper, runc then finds no root file system. It must not start a process with the placeholders.
	s.Root.Path = hide(s.Root.Path)
	p := s.Process
	p.Args, p.Env = slices.Clone(p.Args), slices.Clone(p.Env)
	for i, arg := range p.Args {
		if !slices.Contains(public, arg) {
			p.Args[i] = hide(arg)
		}
	}
	for i, entry := range p.Env {
		if name, value, _ := strings.Cut(entry, "="); !slices.Contains(public, entry) {
			p.Env[i] = name + "=" + hide(value)
		}
	}
	errValues := os.WriteFile(filepath.Join(dir, "values"), []byte(strings.Join(lines, "\n")+"\n"), 0o600)
	errWrapper := os.WriteFile(filepath.Join(dir, "runc"), wrapper, 0o700)
	if err := errors.Join(errValues, errWrapper); err != nil {
		return fmt.Errorf("store the secret variables: %w", err)
	}
	return nil
}

// HidesCommand reports whether [Apply] has replaced the first argument of s.
func HidesCommand(s *specs.Spec) bool {
	// The root's placeholder is one digit between two delimiters.
	delimiter := s.Root.Path[:len(s.Root.Path)/2]
	return strings.HasSuffix(s.Root.Path, delimiter) && strings.HasPrefix(s.Process.Args[0], delimiter)
}

// Runtime returns the program that the shim must call to run a container with the given OCI runtime, where "" is runc.
// If [Apply] wrote a wrapper to dir, Runtime points the wrapper at that runtime and returns the wrapper's path.
func Runtime(dir, binary string) (string, error) {
	path := filepath.Join(dir, "runc")
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return binary, nil
	}
	if err := os.WriteFile(filepath.Join(dir, "runtime"), []byte(binary+"\n"), 0o600); err != nil {
		return "", fmt.Errorf("select the OCI runtime: %w", err)
	}
	return path, nil
}
