package wireguard

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// Key is a private or public WireGuard key. The zero value means no key.
type Key = wgtypes.Key

// LoadKey returns the node's private key, and generates one if the file has none. The key lasts
// until the host reboots, because path is in a directory that a reboot empties. Only root can read
// the file.
func LoadKey(path string) (Key, error) {
	raw, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Key{}, fmt.Errorf("read this node's WireGuard key: %w", err)
	}
	if key, err := wgtypes.ParseKey(strings.TrimSpace(string(raw))); err == nil {
		return key, nil
	}
	key, err := wgtypes.GeneratePrivateKey()
	if err == nil {
		err = save(path, key)
	}
	if err != nil {
		return Key{}, fmt.Errorf("generate this node's WireGuard key: %w", err)
	}
	return key, nil
}

// save writes the key atomically, so that a crash cannot leave a partial key.
func save(path string, key Key) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o711); err != nil {
		return err
	}
	draft := path + ".new"
	if err := os.Remove(draft); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.WriteFile(draft, []byte(key.String()+"\n"), 0o600); err != nil {
		return err
	}
	return os.Rename(draft, path)
}
