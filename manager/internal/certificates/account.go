package certificates

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/internal/https"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const (
	requestTimeout = 30 * time.Second
	// maxRetries limits how often a request is retried after a rejected nonce or a server error.
	maxRetries = 4
	// accountLifetime is how long a registration is reused. The time is short because a private CA may lose its
	// accounts.
	accountLifetime = 10 * time.Second
)

// accounts registers the cluster's ACME account. Concurrent attempts share one registration.
type accounts struct {
	dial https.Dial
	turn *semaphore.Weighted

	settings   string
	registered *acme.Client
	expires    time.Time
}

func newAccounts(cfg Config) *accounts {
	return &accounts{turn: semaphore.NewWeighted(1), dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return cfg.Connect(ctx, addr) }}
}

// client returns a client with a registered account for the settings in st.
func (a *accounts) client(ctx context.Context, st *state.State) (*acme.Client, error) {
	if err := a.turn.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("wait for the ACME directory: %w", err)
	}
	defer a.turn.Release(1)
	cluster := st.Cluster().GetSpec()
	if a.settings == digest(cluster) && time.Now().Before(a.expires) {
		return a.registered, nil
	}
	client := &acme.Client{
		Key: parseKey(st.Secrets().GetRouteKeys().GetAccountKey()), DirectoryURL: spec.ACMEDirectory(cluster), UserAgent: "muster",
		HTTPClient: https.NewClient(cluster.GetAcme().GetCa(), a.dial, requestTimeout), RetryBackoff: retryDelay,
	}
	account := &acme.Account{}
	if email := cluster.GetAcme().GetEmail(); email != "" {
		account.Contact = []string{"mailto:" + email}
	}
	_, err := client.Register(ctx, account, acme.AcceptTOS)
	if errors.Is(err, acme.ErrAccountAlreadyExists) {
		if err = nil; account.Contact != nil && a.settings != digest(cluster) {
			_, err = client.UpdateReg(ctx, account)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("register at %s: %w", client.DirectoryURL, err)
	}
	a.settings, a.registered, a.expires = digest(cluster), client, time.Now().Add(accountLifetime)
	return client, nil
}

// retryDelay returns the delay before the nth retry of a request, or 0 to give up. A rate limit ends the attempt,
// because the limit can last for days.
func retryDelay(n int, _ *http.Request, r *http.Response) time.Duration {
	if n > maxRetries || r.StatusCode == http.StatusTooManyRequests {
		return 0
	}
	return time.Duration(n*n) * 100 * time.Millisecond
}
