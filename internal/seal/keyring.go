package seal

import (
	"bytes"
	"slices"
	"sync/atomic"
)

// Keyring holds a node's data keys: the current key and any earlier keys. The earlier keys are kept until all files are
// sealed with the current key. A nil Key in the keyring allows plaintext files. A nil or zero Keyring holds only the
// nil Key. A Keyring is safe for concurrent use.
type Keyring struct{ keys atomic.Pointer[[]*Key] }

// NewKeyring returns a keyring with the given keys.
func NewKeyring(current *Key, earlier ...*Key) *Keyring {
	r := new(Keyring)
	r.Set(current, earlier...)
	return r
}

// Set replaces the keys.
func (r *Keyring) Set(current *Key, earlier ...*Key) {
	r.keys.Store(new(append([]*Key{current}, earlier...)))
}

func (r *Keyring) all() []*Key {
	if r != nil {
		if keys := r.keys.Load(); keys != nil {
			return *keys
		}
	}
	return []*Key{nil}
}

// Current returns the key that new files are sealed with.
func (r *Keyring) Current() *Key { return r.all()[0] }

// AdmitClear returns [ErrNotSealed] unless plaintext files are allowed.
func (r *Keyring) AdmitClear() error {
	if slices.Contains(r.all(), nil) {
		return nil
	}
	return ErrNotSealed
}

// Open opens a sealed record and returns the key that it used.
func (r *Keyring) Open(place string, record []byte) ([]byte, *Key, error) {
	for _, k := range r.all() {
		if k != nil && bytes.HasPrefix(record, k.header) {
			data, err := k.Open(place, record)
			return data, k, err
		}
	}
	return nil, nil, ErrUnknownKey
}
