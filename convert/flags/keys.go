package flags

import (
	"errors"
	"slices"
	"strings"

	mobyterm "github.com/moby/term"
)

// DefaultDetachKeys are the same as in Docker.
const DefaultDetachKeys = "ctrl-p,ctrl-q"

// ParseKeys reads a sequence of keys such as [DefaultDetachKeys]; "" means no keys.
func ParseKeys(s string) ([]byte, error) {
	if s == "" {
		return nil, nil
	}
	keys, err := mobyterm.ToBytes(s)
	if err != nil || slices.Contains(strings.Split(s, ","), "") {
		return nil, errors.New("must be characters or ctrl-LETTER, separated by commas, such as " + DefaultDetachKeys)
	}
	return keys, nil
}
