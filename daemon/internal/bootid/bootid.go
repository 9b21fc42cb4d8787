// Package bootid identifies the current boot of the host.
package bootid

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/muster/muster/proto/id"
)

// Boot is the current boot of the host. The zero value has no ID.
type Boot struct {
	// ID stays the same until the host reboots. It joins the kernel's boot ID with a random one in the run directory,
	// because a host that is a container reboots without its kernel.
	ID string

	path string
	own  []byte
}

// Load returns the current boot. It stores a new random ID if the run directory has none.
func Load(runDir string) (Boot, error) {
	kernel, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return Boot{}, fmt.Errorf("read the kernel's boot ID: %w", err)
	}
	path := filepath.Join(runDir, "boot-id")
	own, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(own) == 0 {
		own = []byte(id.New())
		err = os.WriteFile(path, own, 0o600)
	}
	if err != nil {
		return Boot{}, fmt.Errorf("store the boot ID: %w", err)
	}
	return Boot{ID: fmt.Sprintf("%s/%x", strings.TrimSpace(string(kernel)), own[:min(len(own), 8)]), path: path, own: own}, nil
}

// Restore stores the random ID again if the run directory was emptied. Otherwise the next daemon would report a reboot.
func (b Boot) Restore() error {
	if _, err := os.Stat(b.path); b.path != "" && errors.Is(err, fs.ErrNotExist) {
		return os.WriteFile(b.path, b.own, 0o600)
	}
	return nil
}
