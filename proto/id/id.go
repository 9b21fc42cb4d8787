// Package id generates and validates object identifiers.
package id

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"math/big"
	"strings"

	"github.com/containerd/errdefs"
)

const (
	// Length is the number of characters in an identifier.
	Length = 25
	// Most is the maximum number of object IDs in one request.
	Most = 1000
)

const digits = "0123456789abcdefghijklmnopqrstuvwxyz"

// New returns a random identifier in Docker's format: 128 bits in base 36, 25 characters.
func New() string {
	var b [16]byte
	// crypto/rand.Read never fails since Go 1.24.
	_, _ = rand.Read(b[:])
	s := new(big.Int).SetBytes(b[:]).Text(36)
	return strings.Repeat("0", Length-len(s)) + s
}

// Valid reports whether s has the form of an identifier.
func Valid(s string) bool { return len(s) == Length && strings.Trim(s, digits) == "" }

// Few returns InvalidArgument if there are more than [Most] IDs. The first argument names the kind of
// object in the error message.
func Few(kind string, ids []string) error {
	if len(ids) > Most {
		return fmt.Errorf("%d %s in a request: specify at most %d: %w", len(ids), kind, Most, errdefs.ErrInvalidArgument)
	}
	return nil
}

// Short returns the first 12 characters, as lists show them.
func Short(s string) string { return s[:min(len(s), 12)] }

// standaloneLength is the length of the ID of a standalone container or a bridge network.
const standaloneLength = 64

// NewStandalone returns a random ID for a standalone container or a bridge network: 64 hexadecimal digits, as in
// Docker.
func NewStandalone() string {
	var b [standaloneLength / 2]byte
	for {
		_, _ = rand.Read(b[:])
		// The short ID is the default hostname, so it must contain a letter: resolvers parse a number as an address.
		if s := hex.EncodeToString(b[:]); strings.ContainsAny(Short(s), "abcdef") {
			return s
		}
	}
}

// IsStandalone reports whether s has the form of a standalone container's ID. No task has such an ID.
func IsStandalone(s string) bool {
	return len(s) == standaloneLength && strings.Trim(s, digits[:16]) == ""
}
