package login

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	gooidc "github.com/coreos/go-oidc/v3/oidc"

	"github.com/muster/muster/internal/https"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/oidc"
)

const (
	// fetchTimeout limits a request to the provider, and the time in which it is retried. A login makes two requests.
	fetchTimeout = 5 * time.Second
	// maxCause limits the length of a reported error, which may quote the token or the provider.
	maxCause = 300
	// maxCAs limits the caches, so that those of replaced CAs do not accumulate.
	maxCAs = 64
)

// verifier checks ID tokens against the keys that their provider publishes.
type verifier struct {
	dial https.Dial

	mu   sync.Mutex
	byCA map[string]*documents
}

// verify returns the claims of a token with a valid signature, issuer, audience and expiry. It returns Unauthenticated
// if the token is invalid or the provider's keys cannot be fetched, and FailedPrecondition if the provider's
// configuration cannot be fetched or used. It never returns Unavailable, which clients would mistake for a leader
// change.
func (v *verifier) verify(ctx context.Context, o *clusterpb.OIDC, idToken string) (oidc.Claims, error) {
	payload, err := v.payload(ctx, o, idToken)
	if err != nil {
		return nil, err
	}
	return oidc.ParseClaims(payload)
}

// payload is like verify, but does not parse the claims.
func (v *verifier) payload(ctx context.Context, o *clusterpb.OIDC, idToken string) ([]byte, error) {
	outage := &outageWatch{next: v.cache(o.GetCa())}
	ctx = gooidc.ClientContext(ctx, &http.Client{Transport: outage})
	provider, err := gooidc.NewProvider(ctx, o.GetIssuer())
	if err != nil {
		return nil, outage.mark(errdefs.ErrFailedPrecondition.WithMessage("the leader cannot use the identity provider: " + cause(err)))
	}
	// go-oidc accepts only public-key signature algorithms, even if the provider lists others.
	token, err := provider.Verifier(&gooidc.Config{ClientID: o.GetClientId()}).Verify(ctx, idToken)
	var payload json.RawMessage
	if err == nil {
		err = token.Claims(&payload)
	}
	if err != nil {
		return nil, outage.mark(errdefs.ErrUnauthenticated.WithMessage("the ID token cannot be verified: " + cause(err)))
	}
	return payload, nil
}

func (v *verifier) cache(ca []byte) *documents {
	v.mu.Lock()
	defer v.mu.Unlock()
	cache := v.byCA[string(ca)]
	if cache == nil {
		if v.byCA == nil || len(v.byCA) >= maxCAs {
			v.byCA = make(map[string]*documents)
		}
		cache = newDocuments(https.NewClient(ca, v.dial, fetchTimeout))
		v.byCA[string(ca)] = cache
	}
	return cache
}

func cause(err error) string {
	return strings.Join(strings.Fields(text.Clean(err.Error(), maxCause)), " ")
}
