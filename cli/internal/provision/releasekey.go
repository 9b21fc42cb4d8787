package provision

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/provision/release"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/contextdir"
)

const (
	// keyVariable is the default of --release-key, here and in the install script.
	keyVariable = "MUSTER_RELEASE_KEY"
	// noKey is the value of --release-key that skips verification.
	noKey = "none"
	// keyFile is the name of the stored release key.
	keyFile = "release-key.gpg"
	// hostKeyPath is also used by the install script.
	hostKeyPath = "/etc/muster/" + keyFile

	keyRemedy = "specify another key with --release-key FILE, or skip verification with --release-key " + noKey
)

// storeKeyScript replaces the file $1 with the base64 data $2. apt reads the file as an unprivileged user.
const storeKeyScript = `umask 022; mkdir -p "${1%/*}"
printf %s "$2" | base64 -d >"$1.new"; sync "$1.new" -d; mv "$1.new" "$1"`

// verifyRelease checks the release's signature with the specified key, or else with the client's stored key, if any.
// It stores the key that verified the release, with the release's updates.
func (p *provisioner) verifyRelease(ctx context.Context) error {
	p.key = cmp.Or(p.key, p.env.Getenv(keyVariable))
	var stored string
	if dir := contextdir.Find(p.env.Getenv); dir != "" {
		stored = filepath.Join(dir, keyFile)
	}
	path := cmp.Or(p.key, stored)
	if path == "" || path == noKey {
		return nil
	}
	data, err := os.ReadFile(path)
	if p.key == "" && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return command.Misusef("release key: %v", err)
	}
	known, err := release.ParseKeyring(data)
	if err != nil {
		return command.Misusef("release key %s: %v", path, err)
	}
	fingerprint, err := p.release.Verify(ctx, known)
	if err != nil {
		return fmt.Errorf("verify with %s: %w; %s", path, err, keyRemedy)
	}
	fmt.Fprintf(p.env.Err, "muster %s is signed by key %s\n", p.release.Version, fingerprint)
	if p.keyring, err = p.rotate(ctx, known); err != nil {
		p.env.Warn(command.Text(err))
	}
	isStored := p.key == "" && p.keyring == known
	if isStored || p.dryRun || stored == "" {
		return nil
	}
	if err := storeClientKey(stored, p.keyring); err != nil {
		p.env.Warn("the release key was not stored on this computer: " + command.Text(err))
	}
	return nil
}

// rotate applies the release's keyring, if any, to keys that have verified the release. On failure it returns known,
// which remains usable.
func (p *provisioner) rotate(ctx context.Context, known *release.Keyring, installed ...string) (*release.Keyring, error) {
	rotation, err := p.release.Rotation(ctx)
	next := known
	if rotation != nil {
		next, err = rotation.Apply(known, installed...)
	}
	if err != nil {
		return known, fmt.Errorf("the release key is not updated, so later releases may be rejected: %w", err)
	}
	return next, nil
}

func storeClientKey(path string, keyring *release.Keyring) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, keyring.Binary)
}

// verifyForHost checks the release's signature with the host's stored key, so that the key also applies to a client
// that does not have it. A specified key takes precedence. The client's own programs need no signature.
// It also selects the keys to store on the host.
func (p *provisioner) verifyForHost(ctx context.Context, h *host) error {
	if h.facts.releaseKey == "" || p.key != "" || p.From == "" {
		h.keyring = p.keyring
		return nil
	}
	data, err := base64.StdEncoding.DecodeString(h.facts.releaseKey)
	if err != nil {
		return fmt.Errorf("read %s: %w", hostKeyPath, err)
	}
	keyring, err := release.ParseKeyring(data)
	if err == nil {
		_, err = p.release.Verify(ctx, keyring)
	}
	if err != nil {
		return fmt.Errorf("verify with the host's %s: %w; %s", hostKeyPath, err, keyRemedy)
	}
	next, err := p.rotate(ctx, keyring, h.facts.version)
	if err != nil {
		p.printf(h, "warning: %v", err)
	}
	if next != keyring {
		h.keyring = next
	}
	return nil
}

// storeHostKey stores the keys that verifyForHost has selected.
func (p *provisioner) storeHostKey(ctx context.Context, h *host) error {
	if h.keyring == nil {
		return nil
	}
	p.printf(h, "storing the release keys %s", h.keyring)
	if _, err := h.shell.run(ctx, storeKeyScript, hostKeyPath, base64.StdEncoding.EncodeToString(h.keyring.Binary)); err != nil {
		return fmt.Errorf("store the release key: %w", err)
	}
	return nil
}
