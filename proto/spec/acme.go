package spec

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/mail"
	"net/url"
	"strings"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/textfile"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// DefaultACMEDirectory is the directory of Let's Encrypt.
	DefaultACMEDirectory = "https://acme-v02.api.letsencrypt.org/directory"
	// MaxHosts limits the hosts of a cluster that have a route or a stored certificate.
	MaxHosts = 10_000
	// MaxKeyPair limits the certificate chain and key of a host, in bytes.
	MaxKeyPair = 16 << 10
	// maxACMEText limits the URL of a directory and an email address, in bytes.
	maxACMEText = 1024
	// maxACMERoots limits the root certificates of a directory, in bytes.
	maxACMERoots = 64 << 10
)

// ACMEDirectory returns the URL of the cluster's ACME directory.
func ACMEDirectory(c *clusterpb.ClusterSpec) string {
	return cmp.Or(c.GetAcme().GetDirectory(), DefaultACMEDirectory)
}

func validateACME(a *clusterpb.ACME) error {
	switch u, err := url.Parse(a.GetDirectory()); {
	case a.GetDirectory() == "":
	case err == nil && u.User != nil:
		return invalid("ACME directory at %s: a URL must not contain credentials", text.Quote(u.Host))
	case err != nil || u.Scheme != "https" || u.Hostname() == "" || len(a.GetDirectory()) > maxACMEText:
		return invalid("ACME directory %s: use a URL such as https://ca.example.org/acme/directory", text.Quote(a.GetDirectory()))
	}
	if email := a.GetEmail(); email != "" {
		if parsed, err := mail.ParseAddress(email); err != nil || parsed.Address != email || len(email) > maxACMEText {
			return invalid("ACME email %s: use an address such as admin@example.org", text.Quote(email))
		}
	}
	if ca := a.GetCa(); len(ca) > 0 && (len(ca) > maxACMERoots || strings.Contains(string(ca), "PRIVATE KEY") || !x509.NewCertPool().AppendCertsFromPEM(ca)) {
		return invalid("ACME CA: use PEM certificates without a private key, of at most %d KiB", maxACMERoots>>10)
	}
	return nil
}

// ParseKeyPair checks that content is a PEM certificate chain with the private key of its first certificate, and
// returns that certificate. The error never quotes the content.
func ParseKeyPair(content []byte) (*x509.Certificate, error) {
	pem := textfile.Decode(content)
	if len(pem) > MaxKeyPair {
		return nil, fmt.Errorf("it has %d bytes, and the limit is %d KiB", len(pem), MaxKeyPair>>10)
	}
	pair, err := tls.X509KeyPair(pem, pem)
	if err == nil {
		return pair.Leaf, nil
	}
	problem := "the certificate or the key cannot be parsed"
	switch s := string(pem); {
	case !strings.Contains(s, "-----BEGIN CERTIFICATE-----"):
		problem = "it has no PEM certificate"
	case !strings.Contains(s, "PRIVATE KEY-----"):
		problem = "it has no PEM private key"
	case strings.Contains(s, "ENCRYPTED"):
		problem = "the key is encrypted"
	case strings.Contains(err.Error(), "does not match"):
		problem = "the key does not belong to the first certificate"
	}
	return nil, fmt.Errorf("%s; it must contain the certificate, its intermediates and its private key", problem)
}
