package divergence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/proto/call"
)

// markerFile keeps a manager halted across restarts, because its snapshots may contain the diverged
// state.
const markerFile = "diverged"

// Refusal returns the error that a halted manager responds with. finding describes the divergence.
func Refusal(finding string) error {
	return call.ErrHalted(finding +
		`: run "muster swarm leave --force" here and "muster node rm --force" for this node on another manager, then join again`)
}

// Mark records a finding in a node's state directory.
func Mark(dir, finding string) error {
	return atomicfile.Write(filepath.Join(dir, markerFile), []byte(finding))
}

// Check returns the [Refusal] if the directory is marked.
func Check(dir string) error {
	finding, err := os.ReadFile(filepath.Join(dir, markerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read this manager's halt reason: %w", err)
	}
	return Refusal(string(finding))
}

// Unmark undoes Mark.
func Unmark(dir string) error { return os.RemoveAll(filepath.Join(dir, markerFile)) }
