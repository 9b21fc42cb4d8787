// Package seal encrypts and authenticates the data that a node stores on disk: records with
// XChaCha20-Poly1305, and streams in the age format (https://age-encryption.org/v1).
//
// All data is bound to a place: a string that identifies where it is stored, such as the key of a database record. The
// data can be opened only with the same place. Every error that reports invalid data is of kind DataLoss.
//
// Both raftstore and worker use this package, sealdb and boltfile, and neither may import the other.
package seal

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"slices"

	"github.com/containerd/errdefs"
	"golang.org/x/crypto/chacha20poly1305"
)

// A record consists of the marker, the key ID, the nonce, and the ciphertext with its tag. The nonce is random rather
// than derived from the log index, because raft can write the same index more than once. The nonce is so long that
// random values do not repeat.
const (
	// marker is never the first byte of valid msgpack, so a muster version without sealing cannot mistake a
	// sealed log entry for a plaintext one.
	marker     = 0xc1
	idSize     = 8
	headerSize = 1 + idSize
	textStart  = headerSize + chacha20poly1305.NonceSizeX
)

// KeySize is the length of a key's secret, in bytes.
const KeySize = chacha20poly1305.KeySize

// Errors for data that cannot be opened.
var (
	ErrDamaged    = errdefs.ErrDataLoss.WithMessage("it was modified after it was written")
	ErrUnknownKey = errdefs.ErrDataLoss.WithMessage("it is encrypted with a data key that this node does not have")
	ErrNotSealed  = errdefs.ErrDataLoss.WithMessage("it should be encrypted but is not")
)

// Key seals and opens data. A nil Key means plaintext: it passes data through.
type Key struct {
	secret [KeySize]byte
	header []byte
	aead   cipher.AEAD
}

// NewKey returns a random key.
func NewKey() *Key {
	var secret [KeySize]byte
	rand.Read(secret[:])
	return KeyOf(secret)
}

// KeyOf returns the key with the given secret.
func KeyOf(secret [KeySize]byte) *Key {
	aead, _ := chacha20poly1305.NewX(secret[:]) // fails only for a wrong length
	id := sha256.Sum256(append([]byte("muster key id\x00"), secret[:]...))
	return &Key{secret: secret, header: append([]byte{marker}, id[:idSize]...), aead: aead}
}

// Secret returns the secret from which [KeyOf] recreates the key; nil for plaintext.
func (k *Key) Secret() []byte {
	if k == nil {
		return nil
	}
	return slices.Clone(k.secret[:])
}

// String returns a placeholder, so that the secret never appears in logs.
func (*Key) String() string { return "[key]" }

// Equal reports whether two keys have the same secret, or are both nil.
func (k *Key) Equal(other *Key) bool {
	return k == other || k != nil && other != nil && k.secret == other.secret
}

// Seal encrypts data into a record that is bound to place.
func (k *Key) Seal(place string, data []byte) []byte {
	if k == nil {
		return data
	}
	record := make([]byte, textStart, textStart+len(data)+k.aead.Overhead())
	copy(record, k.header)
	nonce := record[headerSize:]
	rand.Read(nonce)
	return k.aead.Seal(record, nonce, data, []byte(place))
}

// Open returns the data of a record that was read from place. The result is newly allocated.
func (k *Key) Open(place string, record []byte) ([]byte, error) {
	if k == nil {
		return slices.Clone(record), nil
	}
	if len(record) < textStart || !bytes.HasPrefix(record, k.header) {
		return nil, ErrDamaged
	}
	data, err := k.aead.Open([]byte{}, record[headerSize:textStart], record[textStart:], []byte(place))
	if err != nil {
		return nil, ErrDamaged
	}
	return data, nil
}
