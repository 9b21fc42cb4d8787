// Package htpasswd reads the password files of Apache's htpasswd program. The library that verifies the hashes accepts
// damaged ones and quotes them in its errors, so this package parses the lines itself.
package htpasswd

import (
	"errors"
	"fmt"
	"strings"

	hashes "github.com/tg123/go-htpasswd"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/textfile"
)

const (
	// MaxSize limits a file, in bytes.
	MaxSize = 64 << 10
	// maxPassword is the limit of the htpasswd program. The time to compute a SHA-crypt hash grows with the square of
	// the password's length.
	maxPassword = 255
)

// wellFormed matches the supported hashes. It limits their cost, because any client can make the proxy compute them.
var wellFormed = lazyregexp.New(`^(` +
	`\$2[aby]\$(0[4-9]|1[0-4])\$[./A-Za-z0-9]{53}|` +
	`\$(apr1|1)\$[^$]{1,8}\$[./A-Za-z0-9]{22}|` +
	`\$5\$(rounds=[1-9]\d{3,5}\$)?[./A-Za-z0-9]{1,16}\$[./A-Za-z0-9]{43}|` +
	`\$6\$(rounds=[1-9]\d{3,5}\$)?[./A-Za-z0-9]{1,16}\$[./A-Za-z0-9]{86}|` +
	`\{SHA\}[+/A-Za-z0-9]{27}=|\{SSHA\}[+/A-Za-z0-9]{27,}=*)$`)

// File is a parsed password file. It is safe for concurrent use.
type File struct {
	users map[string]hashes.EncodedPasswd
	// decoy is computed for an unknown user, so that the response time does not reveal which users exist.
	decoy hashes.EncodedPasswd
}

// Parse parses a file of USER:HASH lines. Its errors contain no part of the file.
func Parse(content []byte) (*File, error) {
	if content = textfile.Decode(content); len(content) > MaxSize {
		return nil, fmt.Errorf("it has %d bytes, and the limit is %d KiB", len(content), MaxSize>>10)
	}
	f, number := &File{users: make(map[string]hashes.EncodedPasswd)}, 0
	for line := range strings.Lines(string(content)) {
		// Concatenated files have a byte order mark in the middle.
		if number, line = number+1, strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")); line == "" || line[0] == '#' {
			continue
		}
		if err := f.add(line); err != nil {
			return nil, fmt.Errorf("line %d %w", number, err)
		}
	}
	if len(f.users) == 0 {
		return nil, errors.New(`it has no users: add one with "htpasswd -nB USER"`)
	}
	return f, nil
}

func (f *File) add(line string) error {
	user, rest, found := strings.Cut(line, ":")
	hash, _, _ := strings.Cut(rest, ":") // a comment may follow
	switch {
	case !found || user == "" || strings.ContainsFunc(user, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return errors.New("is not USER:HASH")
	case f.users[user] != nil:
		return errors.New("repeats a user")
	case strings.Contains(hash, "$$"):
		return errors.New("has $$ in its hash, as in a Compose label: write a single $")
	case wellFormed.MatchString(hash):
		for _, parse := range []hashes.PasswdParser{hashes.AcceptBcrypt, hashes.AcceptMd5, hashes.AcceptCryptSha, hashes.AcceptSha, hashes.AcceptSsha} {
			if parsed, _ := parse(hash); parsed != nil { // nil for another algorithm, or for a damaged hash
				f.users[user], f.decoy = parsed, parsed
				return nil
			}
		}
	}
	return errors.New(`has no complete bcrypt (cost 14 or less), SHA or MD5 hash: create one with "htpasswd -nB USER"`)
}

// Match reports whether the file has the user with this password. It may take a second.
func (f *File) Match(user, password string) bool {
	hash, known := f.users[user]
	if !known {
		hash = f.decoy
	}
	return len(password) <= maxPassword && hash.MatchesPassword(password) && known
}
