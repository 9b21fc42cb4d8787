package contexts

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/proto/userkey"
)

// TLS returns the configuration for the context's tcp hosts. Without a credential it
// connects anonymously.
func (c Context) TLS() (*tls.Config, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(c.CA)) {
		return nil, errors.New(`tcp:// hosts need the cluster's root certificate in PEM, which "muster swarm ca" prints`)
	}
	config := mtls.ManagerClientTLS(roots, c.Cluster)
	if c.HasCredential() {
		certificate, err := c.keyPair()
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}

func (c Credential) keyPair() (tls.Certificate, error) {
	if c.Token == "" {
		pair, err := tls.X509KeyPair([]byte(c.Certificate), []byte(c.Key))
		if err != nil {
			return pair, fmt.Errorf("certificate and key: %w", err)
		}
		return pair, nil
	}
	if c.Certificate != "" || c.Key != "" {
		return tls.Certificate{}, errors.New("a context has a token or a certificate, not both")
	}
	token, err := userkey.ParseToken(c.Token)
	if err != nil {
		return tls.Certificate{}, err
	}
	return token.Certificate()
}
