package tokens

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/raftstore/state"
)

// catchUpTimeout limits how long a follower waits for the state that a token was issued from.
const catchUpTimeout = 2 * time.Second

// Replica is a manager's copy of the state.
type Replica interface {
	State() *state.State
	IsLeader() bool
}

// Authenticate verifies a token for the Kubernetes API. The principal's credential is the pod's task. The function
// recheck returns an error once the pod or its account is gone.
func Authenticate(ctx context.Context, store Replica, text string) (p call.Principal, recheck func() error, err error) {
	t, err := parse(text)
	if err != nil {
		return p, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for delays := wait.Exact(time.Millisecond, 100*time.Millisecond); ; {
		st := store.State()
		// A valid token needs no wait. Its index can be far ahead after a backup was restored.
		if err = t.verify(st, nil, time.Now()); err == nil {
			break
		}
		if store.IsLeader() || st.Index >= t.Index {
			return p, nil, err
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return p, nil, errdefs.ErrUnavailable.WithMessage("the token is newer than this manager's state")
		}
	}
	p = call.Principal{Kind: call.Person, User: t.Subject, CredentialID: t.TaskID}
	return p, func() error { return t.checkOwner(store.State()) }, nil
}

// token is a parsed token. Its claims are untrusted until verify has succeeded.
type token struct {
	claims

	signed *jwt.JSONWebToken
}

func parse(text string) (t token, err error) {
	t.signed, err = jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.ES256})
	if err != nil || t.signed.UnsafeClaimsWithoutVerification(&t.claims) != nil {
		return t, invalid("it is not a JWT with an ES256 signature")
	}
	return t, nil
}

// verify checks that the token is valid for one of the audiences, or for the Kubernetes API if there are none.
func (t token) verify(st *state.State, audiences []string, now time.Time) error {
	if !isSigned(t.signed, st.Secrets().GetTokenKeys(), now) {
		return invalid("it is not signed with a current key of this cluster")
	}
	if len(audiences) == 0 {
		// Manifests name the API with or without the cluster's domain.
		audiences = []string{issuer, "https://kubernetes.default.svc"}
	}
	switch err := t.Validate(jwt.Expected{AnyAudience: audiences, Time: now}); {
	case errors.Is(err, jwt.ErrInvalidAudience):
		return invalid("its audience is %q", strings.Join(t.Audience, ", "))
	case err != nil:
		return invalid("it is valid only from %s to %s", t.NotBefore.Time().UTC().Format(time.RFC3339), t.Expiry.Time().UTC().Format(time.RFC3339))
	}
	return t.checkOwner(st)
}
