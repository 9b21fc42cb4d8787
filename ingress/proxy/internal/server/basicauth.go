package server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/internal/route/htpasswd"
)

// userHeader passes the name of a user of basic authentication to the task.
const userHeader = "X-Forwarded-User"

// passwords is an htpasswd file. A hash takes milliseconds by design, so each user's last correct password is cached.
type passwords struct {
	content []byte
	file    func() (*htpasswd.File, error)
	salt    string
	// verified maps a user of the file to the salted digest of the password, a [sha256.Size]byte.
	verified sync.Map
	// turn lets one request at a time wait for the hashing of this file, so that guessing at one site does not keep
	// the users of other sites from logging in.
	turn *semaphore.Weighted
}

// newPasswords returns previous if the file has not changed. previous may be nil.
func newPasswords(content []byte, previous *passwords) *passwords {
	if previous != nil && bytes.Equal(previous.content, content) {
		return previous
	}
	parse := sync.OnceValues(func() (*htpasswd.File, error) { return htpasswd.Parse(content) })
	return &passwords{content: content, file: parse, salt: rand.Text(), turn: semaphore.NewWeighted(1)}
}

// match checks a password. hashing limits the processors that compute hashes.
func (p *passwords) match(ctx context.Context, hashing *semaphore.Weighted, user, password string) (bool, error) {
	digest := sha256.Sum256([]byte(p.salt + password))
	if p.isVerified(user, digest) {
		return true, nil
	}
	file, err := p.file()
	if err != nil {
		return false, fmt.Errorf("read the htpasswd file: %w", err)
	}
	for _, s := range []*semaphore.Weighted{p.turn, hashing} {
		if err := s.Acquire(ctx, 1); err != nil {
			return false, err
		}
		defer s.Release(1)
	}
	// A browser's first requests arrive together, so check the cache again.
	if !p.isVerified(user, digest) && !file.Match(user, password) {
		return false, nil
	}
	p.verified.Store(user, digest)
	return true, nil
}

func (p *passwords) isVerified(user string, digest [sha256.Size]byte) bool {
	stored, _ := p.verified.Load(user)
	known, ok := stored.([sha256.Size]byte)
	return ok && subtle.ConstantTimeCompare(known[:], digest[:]) == 1
}

// passesBasicAuth checks the request's password. If it returns false, it has responded.
func (x *exchange) passesBasicAuth() bool {
	user, password, ok := x.in.BasicAuth()
	if ok {
		ok, x.err = x.route.passwords.match(x.in.Context(), x.hashing, user, password)
	}
	switch {
	case ok:
		x.identity = http.Header{userHeader: {user}, "Authorization": nil}
	case x.err != nil:
		x.failAuth()
	default:
		realm := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(cmp.Or(x.route.spec.GetRealm(), x.name))
		x.out.Header().Set("WWW-Authenticate", `Basic realm="`+realm+`", charset="UTF-8"`)
		x.reject(http.StatusUnauthorized, "a user name and password are required")
	}
	return ok
}

// failAuth responds to a request that could not be checked.
func (x *exchange) failAuth() {
	x.abortIfCanceled()
	x.reject(http.StatusServiceUnavailable, "authentication is unavailable")
}
