package auth

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
	"github.com/muster/muster/proto/userkey"
)

const (
	// retryTimeout limits the retries of a request to the runner or the managers. Managers limit the concurrent logins
	// from one address, which parallel jobs often share.
	retryTimeout = 30 * time.Second
	// turnTimeout limits the wait for an unused ID token.
	turnTimeout = 5 * time.Minute
)

type ciOptions struct {
	enabled         bool
	user, tokenFile string
}

// login exchanges the job's ID token for a credential, and stores it in the context.
func (o ciOptions) login(ctx context.Context, env *command.Env) error {
	c, err := storedContext(env)
	if err != nil {
		return err
	}
	if c.Cluster == "" {
		return command.Misusef(`context %s has no cluster ID: import a context that an admin created with "muster context export --ci"`, c.Name)
	}
	find := func() (string, error) { return findIDToken(ctx, env, o.tokenFile, c.Cluster) }
	use := func(idToken string) error { return o.loginWith(ctx, env, c, idToken) }
	isFromRunner := o.tokenFile == "" && env.Getenv(idTokenVar) == ""
	return withUnusedToken(ctx, isFromRunner, find, use)
}

// withUnusedToken calls use with a token from find. If the token was used and is renewable, it tries another. Forgejo
// gives the same token to all jobs of a run that request one in the same second, so one of them logs in per second.
func withUnusedToken(ctx context.Context, isRenewable bool, find func() (string, error), use func(idToken string) error) error {
	var previous string
	_, err := wait.Retry(ctx, wait.Jittered(2*time.Second, 3*time.Second), turnTimeout, func() (none struct{}, _ error) {
		idToken, err := find()
		if err == nil {
			err = use(idToken)
		}
		mayRetry := isRenewable && idToken != previous && call.ReasonOf(err) == trust.ReasonUsed
		if err != nil && !mayRetry {
			return none, wait.Permanent(err)
		}
		previous = idToken
		return none, err
	})
	return err
}

// loginWith logs in with one ID token. The cluster accepts a token once, so a repeated login with the same token keeps
// the stored credential, and fails if that was revoked.
func (o ciOptions) loginWith(ctx context.Context, env *command.Env, c contexts.Context, idToken string) error {
	sum := sha256.Sum256([]byte(idToken))
	digest := hex.EncodeToString(sum[:])
	if c.IDTokenDigest == digest && env.Now().Before(c.Expires) && (o.user == "" || o.user == c.User) {
		if _, err := whoAmI(ctx, env); err != nil {
			return fmt.Errorf("check the earlier login with this ID token: %w", err)
		}
	} else {
		c.Credential = contexts.Credential{}
		token := userkey.NewToken()
		request := &oidcpb.LoginCIRequest{IdToken: []byte(idToken), CredentialId: token.ID(), User: o.user}
		r, err := wait.Retry(ctx, wait.Jittered(200*time.Millisecond, 3*time.Second), retryTimeout, func() (*oidcpb.LoginCIResponse, error) {
			return requestLogin(ctx, env, c, request)
		})
		if err != nil {
			return err
		}
		c.Credential = contexts.Credential{Token: token.Secret(), User: r.GetUser(), Expires: r.GetExpiresAt().AsTime(), IDTokenDigest: digest}
		if err := env.Contexts().Put(c); err != nil {
			return err
		}
	}
	fmt.Fprintf(env.Out, "Logged in as %s until %s.\n", c.User, c.Expires.Format(time.RFC3339))
	return nil
}

// requestLogin is one attempt of [wait.Retry].
func requestLogin(ctx context.Context, env *command.Env, c contexts.Context, request *oidcpb.LoginCIRequest) (*oidcpb.LoginCIResponse, error) {
	conn, err := command.Connect(ctx, env, c)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	r, err := oidcpb.NewLoginServiceClient(conn).LoginCI(ctx, request)
	isTransient := errdefs.IsResourceExhausted(err) || errdefs.IsUnavailable(err) || call.ReasonOf(err) == trust.ReasonIssuerDown
	if err != nil && !isTransient {
		return nil, wait.Permanent(err)
	}
	return r, err
}
