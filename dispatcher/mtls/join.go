package mtls

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/internal/wait"
	capb "github.com/muster/muster/proto/ca/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/jointoken"
)

const (
	// DefaultPort is the control port of a manager, TCP.
	DefaultPort = "2377"

	joinTimeout = 10 * time.Second
	// electionTimeout replaces joinTimeout while a manager responds that there is no leader.
	electionTimeout = 30 * time.Second
	joinRetry       = 250 * time.Millisecond
)

// Join uses a join token to get a certificate from the manager at addr (HOST or HOST:PORT). It waits up to
// 10 s for a manager and 30 s for a leader. It changes nothing on this node, so the caller must save the
// credentials. The second result is the manager's response, which contains additional cluster information.
// opts are added to the dial options.
func Join(ctx context.Context, addr, token string, opts ...grpc.DialOption) (c *Credentials, resp *capb.IssueNodeCertificateResponse, err error) {
	return join(ctx, addr, token, nil, opts)
}

// Rejoin is like Join, for a node whose credentials have expired. The node keeps its ID and role.
func Rejoin(ctx context.Context, addr, token string, former *Credentials, opts ...grpc.DialOption) (*Credentials, error) {
	c, _, err := join(ctx, addr, token, former, opts)
	return c, err
}

func join(ctx context.Context, addr, token string, former *Credentials, opts []grpc.DialOption) (*Credentials, *capb.IssueNodeCertificateResponse, error) {
	parsed, err := jointoken.Parse(token)
	if err != nil {
		return nil, nil, err
	}
	if addr, err = managerAddress(addr); err != nil {
		return nil, nil, err
	}
	key, csr, err := NewRequest()
	if err != nil {
		return nil, nil, err
	}
	req := &capb.IssueNodeCertificateRequest{CsrPem: csr, Token: parsed.Secret, MaxFormat: format.Newest}
	if former != nil {
		if req.Former, err = former.ProveFormer(csr); err != nil {
			return nil, nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()

	root, err := fetchRoot(ctx, addr, opts)
	if err != nil {
		return nil, nil, err
	}
	if !parsed.Pins(root.GetRootPem()) {
		return nil, nil, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			"this join token belongs to a different cluster than the manager at %s, or the root certificate has been rotated", addr))
	}
	if err := checkSkew(time.Now(), root.GetNow()); err != nil {
		return nil, nil, err
	}
	resp, err := requestCertificate(ctx, addr, root.GetRootPem(), req, opts)
	if err != nil {
		return nil, nil, err
	}
	c, err := Accept(key, resp)
	return c, resp, err
}

func managerAddress(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	var malformed *net.AddrError
	if errors.As(err, &malformed) && malformed.Err == "missing port in address" {
		host, port, err = net.SplitHostPort(net.JoinHostPort(trimBrackets(addr), DefaultPort))
	}
	if err != nil || host == "" || port == "" {
		return "", errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
			"manager address %q is not HOST or HOST:PORT, such as 192.0.2.7:%s", addr, DefaultPort))
	}
	return net.JoinHostPort(host, port), nil
}

func trimBrackets(host string) string {
	if len(host) > 1 && host[0] == '[' && host[len(host)-1] == ']' {
		return host[1 : len(host)-1]
	}
	return host
}

// fetchRoot requests the root certificate from the unverified server at addr. The response must not
// be trusted until it is checked against the token's digest.
func fetchRoot(ctx context.Context, addr string, opts []grpc.DialOption) (*capb.GetRootCAResponse, error) {
	cc, err := dialJoin(addr, &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{"h2"},
		InsecureSkipVerify: true, //nolint:gosec // the root is verified against the token instead
	}, opts)
	if err != nil {
		return nil, explainUnreachable(addr, err)
	}
	defer func() { _ = cc.Close() }()
	var electing error // the last response of a manager without a leader
	for {
		attempt, cancel := context.WithTimeout(ctx, joinTimeout)
		root, err := capb.NewCAServiceClient(cc).GetRootCA(attempt, &capb.GetRootCARequest{})
		cancel()
		switch {
		case err == nil:
			return root, nil
		case errdefs.IsUnavailable(err) && cc.GetState() == connectivity.Ready:
			electing = err
		case electing != nil && errdefs.IsDeadlineExceeded(err): // gRPC may report the deadline before ctx does
			return nil, fmt.Errorf("join via %s: %w", addr, electing)
		case electing == nil || ctx.Err() == nil:
			return nil, explainUnreachable(addr, err)
		}
		if !wait.Sleep(ctx, joinRetry) {
			return nil, fmt.Errorf("join via %s: %w", addr, electing)
		}
	}
}

// requestCertificate sends the secret, but only to a manager signed by the pinned root. It retries
// during a leader election, and while the manager renews its expired certificate. Every attempt uses
// the same key, so the request is idempotent and creates one node.
func requestCertificate(ctx context.Context, addr string, rootPEM []byte, req *capb.IssueNodeCertificateRequest, opts []grpc.DialOption) (*capb.IssueNodeCertificateResponse, error) {
	// gRPC reports a failed handshake as Unavailable with only a message, just like a cluster without a leader. The
	// result of the last verification distinguishes the two cases.
	var verified atomic.Pointer[error]
	pinned, err := pinnedTLS(rootPEM, func(err error) { verified.Store(&err) })
	if err != nil {
		return nil, fmt.Errorf("join via %s: %w", addr, err)
	}
	cc, err := dialJoin(addr, pinned, opts)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cc.Close() }()
	client := capb.NewCAServiceClient(cc)
	var last error // the last Unavailable error
	for {
		attempt, cancel := context.WithTimeout(ctx, joinTimeout)
		resp, err := client.IssueNodeCertificate(attempt, req)
		cancel()
		if err == nil {
			return resp, nil
		}
		if cause := verified.Load(); cause != nil && *cause != nil {
			err = *cause
		}
		switch {
		case errdefs.IsUnavailable(err):
			last = err
		case errdefs.IsDeadlineExceeded(err) && last == nil:
			return nil, explainUnreachable(addr, err)
		case errdefs.IsDeadlineExceeded(err):
			return nil, fmt.Errorf("join via %s: %w", addr, last)
		default:
			return nil, fmt.Errorf("join via %s: %w", addr, err)
		}
		if !wait.Sleep(ctx, joinRetry) {
			return nil, fmt.Errorf("join via %s: %w", addr, last)
		}
	}
}

// pinnedTLS accepts a manager whose certificate is signed by the pinned root. The cluster ID is not
// known yet, so any cluster ID is accepted. The result of each verification is passed to report.
func pinnedTLS(rootPEM []byte, report func(error)) (*tls.Config, error) {
	roots, err := ParseCertificates(rootPEM)
	if err != nil {
		return nil, fmt.Errorf("read root certificate: %w", err)
	}
	// The token pins only the first root, so no other is trusted.
	pinned := Pool(roots[0])
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{"h2"},
		InsecureSkipVerify: true, //nolint:gosec // see ClientTLS
		VerifyConnection: func(cs tls.ConnectionState) error {
			leaf := cs.PeerCertificates[0]
			claimed, _ := FromCertificate(leaf) // verifyServer rejects non-node certificates
			c := &Credentials{Identity: Identity{ClusterID: claimed.ClusterID}, roots: pinned}
			err := verifyServer(c, AnyManager(), cs)
			// A manager that starts with an expired certificate accepts connections while it renews that certificate.
			if claimed.Role == clusterpb.NodeRole_NODE_ROLE_MANAGER && time.Now().After(leaf.NotAfter) {
				err = errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
					"the certificate of manager %s expired on %s and has not been renewed; check that manager's log",
					claimed.NodeID, leaf.NotAfter.UTC().Format(time.RFC3339)))
			}
			report(err)
			return err
		},
	}, nil
}

func dialJoin(addr string, config *tls.Config, opts []grpc.DialOption) (*grpc.ClientConn, error) {
	all := append(rpcerror.DialOptions(),
		grpc.WithTransportCredentials(credentials.NewTLS(config)),
		grpc.WithNoProxy())
	cc, err := grpc.NewClient("passthrough:///"+addr, append(all, opts...)...)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	return cc, nil
}

func explainUnreachable(addr string, err error) error {
	var cause string
	switch {
	case errdefs.IsDeadlineExceeded(err):
		cause = fmt.Sprintf("no response within %s", joinTimeout)
	case errdefs.IsNotImplemented(err):
		cause = "the remote endpoint is not a manager"
	case errdefs.IsCanceled(err):
		return fmt.Errorf("join via %s: %w", addr, err)
	default:
		cause = err.Error()
	}
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
		`cannot reach a manager at %s: %s; check the address, that "muster daemon" runs there as a manager, and that its TCP port is open`,
		addr, cause))
}
