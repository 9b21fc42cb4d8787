package release

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"github.com/muster/muster/internal/textfile"
)

const (
	signatureFile = sumsFile + ".asc"
	armorEnd      = "-----END PGP PUBLIC KEY BLOCK-----"
	// maxKeyringSize is in bytes. A keyring must fit into the output of a remote command.
	maxKeyringSize = 32 << 10
	// publicKeyTag is the type of the OpenPGP packet that starts a key.
	publicKeyTag = 6
)

// ErrUnknownSigner is the error if none of the known keys has made a signature.
var ErrUnknownSigner = errors.New("not signed by the release key")

// Keyring is a set of OpenPGP public keys.
type Keyring struct {
	// Binary is the form that gpgv and apt read.
	Binary []byte
	Keys   []Key
}

// String lists the fingerprints.
func (r *Keyring) String() string {
	var fingerprints []string
	for _, k := range r.Keys {
		fingerprints = append(fingerprints, k.Fingerprint())
	}
	return strings.Join(fingerprints, ", ")
}

// Key is a public key with its subkeys and signatures.
type Key struct {
	Binary []byte

	entity *openpgp.Entity
}

// Fingerprint returns the fingerprint as gpg prints it.
func (k Key) Fingerprint() string { return fmt.Sprintf("%X", k.entity.PrimaryKey.Fingerprint) }

// Is reports whether both are copies of one key. Their expiry dates may differ.
func (k Key) Is(other Key) bool { return k.Fingerprint() == other.Fingerprint() }

// Equal reports whether both are identical copies.
func (k Key) Equal(other Key) bool { return bytes.Equal(k.Binary, other.Binary) }

// Armored returns the form that rpm reads.
func (k Key) Armored() []byte {
	var text bytes.Buffer
	w, _ := armor.Encode(&text, openpgp.PublicKeyType, nil) // writes to a buffer do not fail
	_, _ = w.Write(k.Binary)
	w.Close()
	return append(text.Bytes(), '\n')
}

// ParseKeyring parses binary or armored public keys. It rejects a secret key, because keyrings are copied to hosts.
func ParseKeyring(data []byte) (*Keyring, error) {
	binary, err := dearmor(data)
	if err != nil {
		return nil, fmt.Errorf("the OpenPGP key is damaged: %w", err)
	}
	if len(binary) > maxKeyringSize {
		return nil, fmt.Errorf("must be an OpenPGP public key of at most %d KiB", maxKeyringSize>>10)
	}
	keys, err := openpgp.ReadKeyRing(bytes.NewReader(binary))
	if err != nil || len(keys) == 0 || slices.ContainsFunc(keys, func(key *openpgp.Entity) bool { return key.PrivateKey != nil }) {
		return nil, errors.New(`must be an OpenPGP public key, as "gpg --export" writes it`)
	}
	return &Keyring{Binary: binary, Keys: split(binary)}, nil
}

// split returns the supported keys of a binary keyring, each with its original packets.
func split(binary []byte) (keys []Key) {
	rest, start := bytes.NewReader(binary), 0
	packets := packet.NewOpaqueReader(rest)
	for {
		end := len(binary) - rest.Len()
		next, errEnd := packets.Next()
		if errEnd == nil && next.Tag != publicKeyTag {
			continue
		}
		if entity, err := openpgp.ReadEntity(packet.NewReader(bytes.NewReader(binary[start:end]))); err == nil {
			keys = append(keys, Key{binary[start:end], entity})
		}
		if errEnd != nil {
			return keys
		}
		start = end
	}
}

// dearmor decodes each armored block of public keys. It returns data without such a block unchanged.
func dearmor(data []byte) ([]byte, error) {
	blocks := bytes.SplitAfter(textfile.Decode(data), []byte(armorEnd))
	if len(blocks) == 1 {
		return data, nil
	}
	var binary bytes.Buffer
	for _, text := range blocks[:len(blocks)-1] {
		block, err := armor.Decode(bytes.NewReader(text))
		if err != nil {
			return nil, err
		}
		if _, err := io.Copy(&binary, block.Body); err != nil {
			return nil, err
		}
	}
	return binary.Bytes(), nil
}

// Verify checks that one of the keys signed the checksums, and returns that key's fingerprint. The release must come
// from [Open].
func (r *Release) Verify(ctx context.Context, keyring *Keyring) (fingerprint string, _ error) {
	file, err := r.signature(ctx)
	if err != nil {
		return "", fmt.Errorf("%s has no signature: %w", r.Source, err)
	}
	signature, err := textfile.Read(file.Path)
	if err != nil {
		return "", err
	}
	block, err := armor.Decode(bytes.NewReader(signature))
	if err == nil {
		signature, err = io.ReadAll(block.Body)
	}
	if err == nil {
		fingerprint, err = signer(keyring.Keys, r.sums, signature)
	}
	if errors.Is(err, ErrUnknownSigner) {
		return "", fmt.Errorf("%s is %w", r.Source, err)
	}
	if err != nil {
		return "", fmt.Errorf("%s has an invalid signature: %w", r.Source, err)
	}
	return fingerprint, nil
}

// signer returns the fingerprint of a valid key that made one of the signatures. It tries each key, because the library
// checks only the first signature by a known key, which may have expired.
func signer(keys []Key, text, signatures []byte) (string, error) {
	failure := ErrUnknownSigner
	for _, k := range keys {
		_, err := openpgp.CheckDetachedSignature(openpgp.EntityList{k.entity}, bytes.NewReader(text), bytes.NewReader(signatures), nil)
		if err == nil {
			return k.Fingerprint(), nil
		}
		if !errors.Is(err, pgperrors.ErrUnknownIssuer) {
			failure = err
		}
	}
	return "", failure
}
