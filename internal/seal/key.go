// Package seal encrypts and authenticates what a node keeps on its disk: records with
// XChaCha20-Poly1305, streams in the format of age (https://age-encryption.org/v1).
//
// Everything is sealed for a place, such as the key of a record in a database, and
// opens only there. All errors about what was read are of kind DataLoss.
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

// A record is: marker, id of the key, nonce, cipher text with its tag. The nonce is
// random, because raft writes an index more than once, and long enough never to repeat.
const (
	// marker begins no valid msgpack, so a version of muster that knows no sealing
	// cannot mistake a sealed log entry for a clear one.
	marker     = 0xc1
	idSize     = 8
	headerSize = 1 + idSize
	textStart  = headerSize + chacha20poly1305.NonceSizeX
)

// KeySize is the length of a key's secret, in bytes.
const KeySize = chacha20poly1305.KeySize

// Why something does not open.
var (
	ErrDamaged    = errdefs.ErrDataLoss.WithMessage("it was changed after it was written")
	ErrUnknownKey = errdefs.ErrDataLoss.WithMessage("it is sealed with a data key that this node does not have")
	ErrNotSealed  = errdefs.ErrDataLoss.WithMessage("it should be sealed and is not")
)

// Key seals and opens. A nil Key stands for clear text: it passes data through.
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

// KeyOf returns the key with that secret.
func KeyOf(secret [KeySize]byte) *Key {
	aead, _ := chacha20poly1305.NewX(secret[:]) // fails for another length only
	id := sha256.Sum256(append([]byte("muster key id\x00"), secret[:]...))
	return &Key{secret: secret, header: append([]byte{marker}, id[:idSize]...), aead: aead}
}

// Secret returns what [KeyOf] makes the key from; nil for clear text.
func (k *Key) Secret() []byte {
	if k == nil {
		return nil
	}
	return slices.Clone(k.secret[:])
}

// String keeps the secret out of logs.
func (*Key) String() string { return "[key]" }

// Equal reports whether two keys have the same secret, or are both nil.
func (k *Key) Equal(other *Key) bool {
	return k == other || k != nil && other != nil && k.secret == other.secret
}

// Seal returns the record that holds data at a place.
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

// Open returns the data of a record found at a place, in memory of its own.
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
