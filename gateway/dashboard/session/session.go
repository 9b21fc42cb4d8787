// Package session stores a dashboard's one-time tokens and the sessions that they start. Both are
// kept in memory and are limited in number and lifetime.
package session

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// TokenLifetime is how long a token can be redeemed.
	TokenLifetime = 5 * time.Minute
	// IdleTimeout is how long a session lasts without a request in progress.
	IdleTimeout = 30 * time.Minute
	// Lifetime is the maximum age of a session.
	Lifetime = 12 * time.Hour
	// limit is the maximum number of tokens, and separately of sessions. A new entry evicts the oldest.
	limit = 64
	// maxSessionsPerUser limits the sessions of one user, who could otherwise evict all other sessions.
	maxSessionsPerUser = 4
)

// ErrEnded is the cause with which a session cancels its requests.
var ErrEnded = errors.New("the session has ended")

// Store holds tokens and sessions. The zero value is empty and ready for use.
type Store struct {
	mu       sync.Mutex
	tokens   []token    // oldest first
	sessions []*Session // oldest first
}

type token struct {
	secret  string
	role    Role
	expires time.Time
}

// Session is one browser that has signed in.
type Session struct {
	// ID is the secret in the cookie. CSRF is the secret that scripts add to requests.
	ID, CSRF string
	// Role limits the session to the routes that a link with this role may use.
	Role Role
	// User and CredentialID identify a user who signed in with a cluster token or with single sign-on. They are empty
	// for a session started with a one-time link.
	User, CredentialID string
	// OwnsCredential is set if the credential was registered for this session, by single sign-on.
	OwnsCredential bool
	// Account is the most recent record of the user whose permissions apply. The server maintains it.
	Account atomic.Pointer[clusterpb.User]
	// Requests counts the session's in-flight requests. The server maintains it.
	Requests atomic.Int32

	expires time.Time
	done    chan struct{}
	// Guarded by Store.mu.
	requests int
	lastUsed time.Time
}

// Name returns the name of the session's user, or the name of the role if the session has no user.
func (s *Session) Name() string { return cmp.Or(s.User, s.Role.String()) }

// HasCSRF reports whether secret is the session's CSRF token.
func (s *Session) HasCSRF(secret string) bool { return equal(s.CSRF, secret) }

func (s *Session) expired() bool {
	return !time.Now().Before(s.expires) || s.requests == 0 && time.Since(s.lastUsed) >= IdleTimeout
}

// Issue returns a token that starts one session with the role.
func (st *Store) Issue(role Role) string {
	st.mu.Lock()
	defer st.mu.Unlock()
	if len(st.tokens) == limit {
		st.tokens = st.tokens[1:]
	}
	t := token{rand.Text(), role, time.Now().Add(TokenLifetime)}
	st.tokens = append(st.tokens, t)
	return t.secret
}

// Redeem consumes a token and starts its session. It returns nil for a token that is unknown, used
// or expired.
func (st *Store) Redeem(secret string) *Session {
	st.mu.Lock()
	defer st.mu.Unlock()
	now := time.Now()
	i := slices.IndexFunc(st.tokens, func(t token) bool { return equal(t.secret, secret) && now.Before(t.expires) })
	if i < 0 {
		return nil
	}
	role := st.tokens[i].role
	st.tokens = slices.Delete(st.tokens, i, i+1)
	return st.start(&Session{Role: role})
}

// StartUser starts the session of a user whom the cluster has authenticated.
func (st *Store) StartUser(name, credentialID string, role Role) *Session {
	st.mu.Lock()
	defer st.mu.Unlock()
	own := slices.DeleteFunc(slices.Clone(st.sessions), func(s *Session) bool { return s.User != name })
	if len(own) >= maxSessionsPerUser {
		st.end(st.index(own[0].ID))
	}
	return st.start(&Session{Role: role, User: name, CredentialID: credentialID})
}

func (st *Store) start(s *Session) *Session {
	now := time.Now()
	s.ID, s.CSRF = rand.Text(), rand.Text()
	s.expires, s.lastUsed, s.done = now.Add(Lifetime), now, make(chan struct{})
	st.sessions = append(slices.DeleteFunc(st.sessions, (*Session).expired), s)
	if len(st.sessions) > limit {
		st.end(0)
	}
	return s
}

// Use looks up the session with the given ID and passes it to serve. The context of serve is canceled
// with ErrEnded when the session ends. Use reports whether the session exists.
func (st *Store) Use(ctx context.Context, id string, serve func(context.Context, *Session)) bool {
	s := st.acquire(id)
	if s == nil {
		return false
	}
	defer st.release(s)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-ctx.Done():
		case <-s.done:
		case <-time.After(time.Until(s.expires)):
		}
		cancel(ErrEnded)
	}()
	serve(ctx, s)
	return true
}

// End ends the session with the given ID, if it exists.
func (st *Store) End(id string) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if i := st.index(id); i >= 0 {
		st.end(i)
	}
}

func (st *Store) acquire(id string) *Session {
	st.mu.Lock()
	defer st.mu.Unlock()
	i := st.index(id)
	if i < 0 || st.sessions[i].expired() {
		return nil
	}
	st.sessions[i].requests++
	return st.sessions[i]
}

func (st *Store) release(s *Session) {
	st.mu.Lock()
	defer st.mu.Unlock()
	s.requests--
	s.lastUsed = time.Now()
}

func (st *Store) index(id string) int {
	return slices.IndexFunc(st.sessions, func(s *Session) bool { return equal(s.ID, id) })
}

func (st *Store) end(i int) {
	close(st.sessions[i].done)
	st.sessions = slices.Delete(st.sessions, i, i+1)
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
