// Package unlockkey generates and parses the key that unlocks managers. The key uses Docker's
// format, so that scripts and secret scanners recognize it.
package unlockkey

import (
	"crypto/rand"
	"encoding/base64"
	"strings"

	"github.com/containerd/errdefs"
)

const prefix = "SWMKEY-1-"

// Size is the length of a key's secret, in bytes.
const Size = 32

// New returns a random key.
func New() string {
	var secret [Size]byte
	rand.Read(secret[:])
	return prefix + base64.RawStdEncoding.EncodeToString(secret[:])
}

// Parse returns the secret of a key; white space around it is ignored. The error is
// InvalidArgument and does not quote the key.
func Parse(key string) ([Size]byte, error) {
	encoded, ok := strings.CutPrefix(strings.TrimSpace(key), prefix)
	secret, err := base64.RawStdEncoding.Strict().DecodeString(encoded)
	if !ok || err != nil || len(secret) != Size {
		return [Size]byte{}, errdefs.ErrInvalidArgument.WithMessage("invalid key: an unlock key is " + prefix + " followed by 43 characters")
	}
	return [Size]byte(secret), nil
}
