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

// Load returns an ID that stays the same until the host reboots. It joins the kernel's boot ID with a random one in the
// run directory, because a host that is a container reboots without its kernel.
func Load(runDir string) (string, error) {
	kernel, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read the kernel's boot ID: %w", err)
	}
	path := filepath.Join(runDir, "boot-id")
	own, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(own) == 0 {
		own = []byte(id.New())
		err = os.WriteFile(path, own, 0o600)
	}
	if err != nil {
		return "", fmt.Errorf("store the boot ID: %w", err)
	}
	return fmt.Sprintf("%s/%x", strings.TrimSpace(string(kernel)), own[:min(len(own), 8)]), nil
}
