package mtls

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"sync"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/muster/muster/proto/call"
)

// maxVerified limits the number of cached verified certificates.
const maxVerified = 1 << 15

// verifiedCache caches the certificates that chain to the node's roots, so that the check on each call
// needs no signature verification.
type verifiedCache struct {
	mu    sync.Mutex
	certs map[[sha256.Size]byte]bool
}

func (v *verifiedCache) has(cert *x509.Certificate) bool {
	sum := sha256.Sum256(cert.Raw)
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.certs[sum]
}

func (v *verifiedCache) add(cert *x509.Certificate) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.certs == nil || len(v.certs) >= maxVerified {
		v.certs = make(map[[sha256.Size]byte]bool)
	}
	v.certs[sha256.Sum256(cert.Raw)] = true
}

// CheckRoot checks the chain that a node presented for an open connection. It returns
// PermissionDenied if the chain's root has since been replaced.
func (c *Credentials) CheckRoot(chain []*x509.Certificate) error {
	if c.verified.has(chain[0]) {
		return nil
	}
	if verifyChain(c.roots, chain, issuedAt(chain[0]), x509.ExtKeyUsageClientAuth, "") != nil {
		return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
			"certificate of node %s is signed by a root that the cluster has replaced", chain[0].Subject.CommonName))
	}
	c.verified.add(chain[0])
	return nil
}

// Peer is like [PeerPrincipal], but rejects a node whose root is no longer trusted. Use it for
// [Gate.Peer].
func (h *Holder) Peer(ctx context.Context) (call.Principal, error) {
	caller, err := PeerPrincipal(ctx)
	if err != nil || caller.Kind&call.AnyNode == 0 {
		return caller, err
	}
	p, _ := peer.FromContext(ctx) // nodes always connect over TLS
	info, _ := p.AuthInfo.(credentials.TLSInfo)
	return caller, h.Current().CheckRoot(info.State.PeerCertificates)
}
