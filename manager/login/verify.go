package login

import (
	"bytes"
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
	// fetchTimeout bounds a request to the provider. A login waits for two.
	fetchTimeout = 5 * time.Second
	// maxCause bounds what is repeated of an error that may quote the token or the provider.
	maxCause = 300
)

// verifier checks ID tokens against the keys that their provider publishes.
type verifier struct {
	dial https.Dial

	mu        sync.Mutex
	ca        []byte // that verified the documents
	documents *documents
}

// verify returns the claims of a token whose signature, issuer, audience and expiry are
// right. The error is an Unauthenticated, or a FailedPrecondition if the provider is at
// fault: clients would take an Unavailable for a change of leader.
func (v *verifier) verify(ctx context.Context, o *clusterpb.OIDC, idToken string) (oidc.Claims, error) {
	ctx = gooidc.ClientContext(ctx, v.client(o.GetCa()))
	provider, err := gooidc.NewProvider(ctx, o.GetIssuer())
	if err != nil {
		return nil, errdefs.ErrFailedPrecondition.WithMessage("the leader cannot use the identity provider: " + cause(err))
	}
	// Of the algorithms that the provider offers, go-oidc takes only those with a public key.
	token, err := provider.Verifier(&gooidc.Config{ClientID: o.GetClientId()}).Verify(ctx, idToken)
	var payload json.RawMessage
	if err == nil {
		err = token.Claims(&payload)
	}
	if err != nil {
		return nil, errdefs.ErrUnauthenticated.WithMessage("the ID token cannot be verified: " + cause(err))
	}
	return oidc.ParseClaims(payload)
}

func (v *verifier) client(ca []byte) *http.Client {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.documents == nil || !bytes.Equal(v.ca, ca) {
		v.ca, v.documents = ca, newDocuments(https.NewClient(ca, v.dial, fetchTimeout))
	}
	return &http.Client{Transport: v.documents}
}

func cause(err error) string {
	return strings.Join(strings.Fields(text.Clean(err.Error(), maxCause)), " ")
}
