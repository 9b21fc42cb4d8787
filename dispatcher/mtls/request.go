package mtls

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	capb "github.com/muster/muster/proto/ca/v1"
)

// NewRequest returns a new private key and its PEM certificate request. The key never leaves the
// node. The cluster assigns the node's identity.
func NewRequest() (key *ecdsa.PrivateKey, csrPEM []byte, err error) {
	key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate private key: %w", err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, nil, fmt.Errorf("create certificate request: %w", err)
	}
	return key, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), nil
}

// Accept converts the cluster's response to a certificate request into credentials. It fails unless
// the certificate matches the key, is currently valid and is signed by the root in the response.
func Accept(key crypto.Signer, resp *capb.IssueNodeCertificateResponse) (*Credentials, error) {
	c, err := NewCredentials(key, resp.GetCertificatePem(), resp.GetRootPem())
	if err != nil {
		return nil, fmt.Errorf("accept certificate: %w", err)
	}
	if err := c.Check(time.Now()); err != nil {
		return nil, fmt.Errorf("accept certificate: %w", cmp.Or(checkSkew(time.Now(), resp.GetNow()), err))
	}
	claimed := Identity{NodeID: resp.GetNodeId(), ClusterID: resp.GetClusterId(), Role: resp.GetRole()}
	if claimed != c.Identity {
		return nil, fmt.Errorf("accept certificate: it is for %+v, but the response specifies %+v", c.Identity, claimed)
	}
	return c, nil
}
