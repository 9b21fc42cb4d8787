package release

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"golang.org/x/mod/semver"

	"github.com/muster/muster/internal/lazyregexp"
)

// rotationFile is written by tools/release/sign-keyring.
const rotationFile = "release-keyring.asc"

var rotationHeader = lazyregexp.New(`\Amuster (\S+)\nretired:(.*)\n`)

// Rotation is the signed list of a release's current and retired keys. See ../DESIGN.md.
type Rotation struct {
	version string
	current []Key
	// retired has fingerprints.
	retired         []string
	text, signature []byte
}

// Rotation returns the release's list of keys, or nil if it has none.
func (r *Release) Rotation(ctx context.Context) (*Rotation, error) {
	if !r.Has(rotationFile) {
		return nil, nil //nolint:nilnil // documented
	}
	file, err := r.Get(ctx, rotationFile)
	if err != nil {
		return nil, err
	}
	return ReadRotation(file.Path)
}

// ReadRotation reads a list of keys. [Rotation.Apply] verifies it.
func ReadRotation(path string) (*Rotation, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	block, _ := clearsign.Decode(data)
	if block == nil || !rotationHeader().Match(block.Plaintext) {
		return nil, fmt.Errorf("%s is not the signed keyring of a release", path)
	}
	keyring, errKeys := ParseKeyring(block.Plaintext)
	signature, errSignature := io.ReadAll(block.ArmoredSignature.Body)
	if err := errors.Join(errKeys, errSignature); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	header := rotationHeader().FindStringSubmatch(string(block.Plaintext))
	return &Rotation{version: header[1], current: keyring.Keys, retired: strings.Fields(header[2]), text: block.Bytes, signature: signature}, nil
}

// Apply returns the keys that replace the stored ones, one of which must have signed the list. installed has the
// versions that the release replaces, as muster, dpkg or rpm write them. A downgrade changes nothing.
func (r *Rotation) Apply(stored *Keyring, installed ...string) (*Keyring, error) {
	isNewer := func(version string) bool {
		return semver.Compare("v"+strings.Replace(version, "~", "-", 1), "v"+r.version) > 0
	}
	if slices.ContainsFunc(installed, isNewer) {
		return stored, nil
	}
	shared := slices.DeleteFunc(slices.Clone(stored.Keys), func(k Key) bool { return !slices.ContainsFunc(r.current, k.Is) })
	if _, err := signer(shared, r.text, r.signature); err != nil {
		return nil, fmt.Errorf("verify the keyring of muster %s: %w", r.version, err)
	}
	next := slices.DeleteFunc(slices.Clone(stored.Keys), func(k Key) bool { return slices.Contains(r.retired, k.Fingerprint()) })
	for _, k := range r.current {
		i := slices.IndexFunc(next, k.Is)
		isPredecessor := slices.ContainsFunc(shared, k.predates)
		switch {
		case i < 0 && !isPredecessor:
			next = append(next, k)
		case i >= 0 && k.renews(next[i]):
			next[i] = k
		}
	}
	if slices.EqualFunc(next, stored.Keys, Key.Equal) {
		return stored, nil
	}
	var binary []byte
	for _, k := range next {
		binary = append(binary, k.Binary...)
	}
	keyring, err := ParseKeyring(binary) // the next upgrade must be able to read it
	if err != nil {
		return nil, fmt.Errorf("add the keys of muster %s: the result %w", r.version, err)
	}
	return keyring, nil
}

func (k Key) predates(other Key) bool {
	return k.entity.PrimaryKey.CreationTime.Before(other.entity.PrimaryKey.CreationTime)
}

// renews reports whether k is a later copy of a key, such as one with another expiry date. A revocation is final.
func (k Key) renews(stored Key) bool {
	return len(stored.entity.Revocations) == 0 && k.modified().After(stored.modified())
}

// modified returns the time of the key's latest self-signature.
func (k Key) modified() time.Time {
	times := []time.Time{k.entity.PrimaryKey.CreationTime}
	if signature, _ := k.entity.PrimarySelfSignature(); signature != nil {
		times = append(times, signature.CreationTime)
	}
	for _, subkey := range k.entity.Subkeys {
		for _, signature := range append(slices.Clone(subkey.Revocations), subkey.Sig) {
			times = append(times, signature.CreationTime)
		}
	}
	return slices.MaxFunc(times, time.Time.Compare)
}
