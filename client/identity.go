package client

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/credentials"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/errtext"
)

// DefaultIdentity is where the daemon keeps its node certificate.
const DefaultIdentity = "/var/lib/muster/identity"

// checkCredential rejects a context that the managers would treat as unauthenticated. It also rejects --identity for a
// context that has its own root CA.
func checkCredential(cfg Config, c contexts.Context) error {
	switch {
	case c.CA == "":
	case cfg.Identity != "":
		return errtext.Invalidf("--identity cannot be used with context %s, which has its own credential", c.Name)
	case !c.HasCredential():
		return fmt.Errorf(`context %s has no credential: run "muster auth login" if the cluster has an identity provider, `+
			`or "muster auth login --ci" in a CI job, or ask an admin for a new context`, c.Name)
	case c.Expires.IsZero() || !cfg.now().After(c.Expires):
	case c.IDTokenDigest != "":
		return fmt.Errorf(`the login of context %s expired on %s: run "muster auth login --ci" with a new ID token, `+
			`or have an admin raise the trust's --ttl`, c.Name, c.Expires.Format(time.RFC3339))
	case c.IsLogin():
		return fmt.Errorf(`the login of context %s expired on %s: run "muster auth login"`, c.Name, c.Expires.Format(time.RFC3339))
	default:
		return fmt.Errorf("the credential of context %s expired on %s: ask an admin for a new context", c.Name, c.Expires.Format(time.RFC3339))
	}
	return nil
}

// credentialsOf returns the TLS credentials for the tcp hosts of a context.
func credentialsOf(cfg Config, c contexts.Context) (credentials.TransportCredentials, error) {
	if c.CA == "" { // the host came from --host or $MUSTER_HOST, not from a context
		return nodeIdentity(cfg)
	}
	config, err := c.TLS()
	if err != nil {
		return nil, err
	}
	return credentials.NewTLS(config), nil
}

// nodeIdentity loads the node certificate that this command presents to a tcp host.
func nodeIdentity(cfg Config) (credentials.TransportCredentials, error) {
	dir := cfg.Identity
	if dir == "" {
		dir = cfg.getenv("MUSTER_IDENTITY")
	}
	if dir == "" {
		dir = DefaultIdentity
	}
	creds, err := mtls.Load(dir)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("cannot read the node certificate in %s: run this as root (sudo), or specify a copy of the directory with --identity", dir)
	case errdefs.IsNotFound(err):
		return nil, fmt.Errorf("a tcp host requires a node certificate, and %s does not contain one: run this on a node of the cluster, or use a context (see \"muster context --help\")", dir)
	case err != nil:
		return nil, fmt.Errorf("read the node certificate in %s: %w", dir, err)
	}
	if err := creds.Check(time.Now()); err != nil {
		return nil, fmt.Errorf("the node certificate in %s: %w", dir, err)
	}
	return mtls.ClientCredentials(func() *mtls.Credentials { return creds }, mtls.AnyManager()), nil
}
