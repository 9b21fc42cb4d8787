package provision

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/internal/provision/release"
	"github.com/muster/muster/internal/wait"
)

// dnfKeys matches the keys with which dnf 4 and 5 verify the repository's index. dnf never renews or removes one, but
// downloads them again if they are missing.
const dnfKeys = "/var/cache/*dnf*/muster-????????????????/pubring"

// KeyUpdate applies a release's keyring to this host. The installers run it.
type KeyUpdate struct {
	// Keyring is the path of the release's signed keyring.
	Keyring string
	// Installed has the versions that the release replaces.
	Installed []string
}

// File updates the stored release key at path, and reports a change to out.
func (u KeyUpdate) File(ctx context.Context, path string, out io.Writer) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	stored, err := release.ParseKeyring(data)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	next, err := u.apply(stored)
	if err != nil || next == stored {
		return err
	}
	if _, err := runLocal(ctx, "sh", "-ec", storeKeyScript, "sh", path, base64.StdEncoding.EncodeToString(next.Binary)); err != nil {
		return err
	}
	fmt.Fprintf(out, "Updated %s. It now has the keys %s.\n", path, next)
	return nil
}

func (u KeyUpdate) apply(stored *release.Keyring) (*release.Keyring, error) {
	rotation, err := release.ReadRotation(u.Keyring)
	if err != nil {
		return nil, err
	}
	return rotation.Apply(stored, u.Installed...)
}

// RPM updates the keys that rpm and dnf have imported, if a release key is among them. It waits for the end of a
// running transaction.
func (u KeyUpdate) RPM(ctx context.Context) error {
	stored, packages, err := importedKeys(ctx)
	if err != nil {
		return err
	}
	next, err := u.apply(stored)
	if errors.Is(err, release.ErrUnknownSigner) {
		return nil
	}
	if err != nil {
		return err
	}
	var obsolete []string
	for i, key := range stored.Keys {
		if !slices.ContainsFunc(next.Keys, key.Equal) {
			obsolete = append(obsolete, packages[i])
		}
	}
	var added []byte
	for _, key := range next.Keys {
		if !slices.ContainsFunc(stored.Keys, key.Equal) {
			added = append(added, key.Armored()...)
		}
	}
	return replaceKeys(ctx, obsolete, added)
}

// replaceKeys erases keys first, because rpm ignores the import of a key that it has, even with another expiry date.
func replaceKeys(ctx context.Context, obsolete []string, armored []byte) error {
	file, err := os.CreateTemp("", "muster-key-") // rpm cannot import from a pipe
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.Write(armored)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	if len(obsolete) > 0 {
		if _, err := runLocal(ctx, "rpm", append([]string{"--erase", "--allmatches"}, obsolete...)...); err != nil {
			return err
		}
		caches, _ := filepath.Glob(dnfKeys) // the pattern is valid
		for _, dir := range caches {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	if len(armored) == 0 {
		return err
	}
	_, errImport := runLocal(ctx, "rpm", "--import", file.Name())
	return errors.Join(err, errImport)
}

// importedKeys returns rpm's keys, and the name of each key's pseudo-package.
func importedKeys(ctx context.Context) (_ *release.Keyring, packages []string, _ error) {
	const separator = "-----NEXT-----"
	output, err := runLocal(ctx, "rpm", "--query", "--all", "--queryformat", "%{NVR} %{DESCRIPTION}"+separator, "gpg-pubkey")
	imported := new(release.Keyring)
	for entry := range strings.SplitSeq(output, separator) {
		name, armored, _ := strings.Cut(entry, " ")
		if keyring, err := release.ParseKeyring([]byte(armored)); err == nil { // another vendor's key may be unsupported
			imported.Keys, packages = append(imported.Keys, keyring.Keys[0]), append(packages, name)
		}
	}
	return imported, packages, err
}

// runLocal returns a program's output. It repeats the program while the package database is locked.
func runLocal(ctx context.Context, program string, args ...string) (string, error) {
	return wait.Retry(ctx, wait.Exact(time.Second, time.Second), time.Hour, func() (string, error) {
		var stderr strings.Builder
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "LC_ALL=C"), &stderr
		output, err := cmd.Output()
		if err == nil {
			return string(output), nil
		}
		err = fmt.Errorf("run %s: %w: %q", program, err, strings.TrimSpace(stderr.String()))
		if !packageLock().MatchString(stderr.String()) {
			err = wait.Permanent(err)
		}
		return "", err
	})
}
