package keystore

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/seal"
	"github.com/muster/muster/proto/call"
)

// A key file consists of one of these header lines, a payload and the SHA-256 of both. The checksum
// distinguishes a corrupt file from a wrong unlock key. In a locked file the payload is sealed.
const (
	openHeader   = "muster data keys 1\n"
	lockedHeader = "muster locked data keys 1\n"
)

var errWrongKey = errdefs.ErrInvalidArgument.WithMessage(
	"invalid key: this manager needs the unlock key that was current when it last ran, even if the key was rotated since")

// keyFile is the parsed key file. The zero value means that there is no file and nothing is sealed.
type keyFile struct {
	current *seal.Key
	// earlier lists keys that files may still be sealed with. A nil entry means cleartext.
	earlier []*seal.Key
	// lock is the unlock key, or nil. It is not written.
	lock *seal.Key
	// version is the version of the latest Policy that was accepted.
	version uint64
}

type payload struct {
	Keys    [][]byte `json:"keys"` // current key first
	Version uint64   `json:"version"`
}

func (f keyFile) marshal() ([]byte, error) {
	p := payload{Keys: [][]byte{f.current.Secret()}, Version: f.version}
	for _, k := range f.earlier {
		p.Keys = append(p.Keys, k.Secret())
	}
	data, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	header := openHeader
	if f.lock != nil {
		header = lockedHeader
	}
	data = append([]byte(header), f.lock.Seal(header, data)...)
	sum := sha256.Sum256(data)
	return append(data, sum[:]...), nil
}

// parseKeyFile is the inverse of marshal. It returns call.ErrLocked or errWrongKey if lock does not
// decrypt the file. Any other error describes the corruption.
func parseKeyFile(data []byte, lock *seal.Key) (keyFile, error) {
	end := len(data) - sha256.Size
	if end < 0 || sha256.Sum256(data[:end]) != [sha256.Size]byte(data[end:]) {
		return keyFile{}, errors.New("its checksum is wrong")
	}
	if body, ok := bytes.CutPrefix(data[:end], []byte(openHeader)); ok {
		return parsePayload(body, nil)
	}
	body, ok := bytes.CutPrefix(data[:end], []byte(lockedHeader))
	if !ok {
		return keyFile{}, errors.New("this version of muster does not support its format")
	}
	if lock == nil {
		return keyFile{}, call.ErrLocked()
	}
	body, err := lock.Open(lockedHeader, body)
	if err != nil {
		return keyFile{}, errWrongKey
	}
	return parsePayload(body, lock)
}

func parsePayload(data []byte, lock *seal.Key) (keyFile, error) {
	var p payload
	if json.Unmarshal(data, &p) != nil || len(p.Keys) == 0 {
		return keyFile{}, errors.New("it contains no keys")
	}
	keys := make([]*seal.Key, len(p.Keys))
	for i, secret := range p.Keys {
		if len(secret) == seal.KeySize {
			keys[i] = seal.KeyOf([seal.KeySize]byte(secret))
		} else if i == 0 || secret != nil {
			return keyFile{}, errors.New("a key has the wrong length")
		}
	}
	return keyFile{current: keys[0], earlier: keys[1:], lock: lock, version: p.Version}, nil
}
