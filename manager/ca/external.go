package ca

import (
	"bytes"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// externalTimeout is the total timeout for trying all external CAs. It must be shorter than the 10 s
	// timeout of a join.
	externalTimeout = 8 * time.Second
	// maxResponseSize is the maximum size of an external CA's response, in bytes.
	maxResponseSize = 64 << 10
	// crossSignProfile is the cfssl profile that signs a new root, as in Docker Swarm.
	crossSignProfile = "CA"
)

// Client calls external CAs. The zero value uses the host network and presents no certificate.
type Client struct {
	// Dial opens a TCP connection to HOST:PORT.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Credentials returns the manager's credentials, for a CA that requires a client certificate.
	Credentials func() *mtls.Credentials
}

// signRequest is the body of cfssl's /api/v1/cfssl/sign.
type signRequest struct {
	CSR     string       `json:"certificate_request"`
	Hosts   []string     `json:"hosts,omitempty"`
	Subject *signSubject `json:"subject,omitempty"`
	Profile string       `json:"profile,omitempty"`
	Label   string       `json:"label,omitempty"`
}

// signSubject overrides the subject in the certificate request.
type signSubject struct {
	CN    string              `json:"CN"`
	Names []map[string]string `json:"names"`
}

// sign tries the servers in turn until one returns a certificate that matches the template and is
// signed by r. The server chooses the validity period.
func (c Client) sign(ctx context.Context, servers []*clusterpb.ExternalCA, r root, template *x509.Certificate, csrPEM []byte) ([]byte, error) {
	var failures []string
	for _, server := range servers {
		share, cancel := context.WithTimeout(ctx, externalTimeout/time.Duration(len(servers)))
		cert, err := c.post(share, server.GetUrl(), r, requestFor(server, template, csrPEM))
		cancel()
		if err == nil {
			err = checkSigned(cert, template, r)
		}
		if err == nil {
			return encodeCertificate(cert.Raw), nil
		}
		failures = append(failures, fmt.Sprintf("external CA %s: %v", server.GetUrl(), err))
	}
	return nil, errdefs.ErrUnavailable.WithMessage(strings.Join(failures, "; "))
}

func requestFor(server *clusterpb.ExternalCA, template *x509.Certificate, csrPEM []byte) signRequest {
	req := signRequest{CSR: string(csrPEM), Profile: server.GetOptions()["profile"], Label: server.GetOptions()["label"]}
	if template.IsCA {
		req.Profile = crossSignProfile
		return req
	}
	s := template.Subject
	req.Hosts = mtls.NamesOf(template)
	req.Subject = &signSubject{CN: s.CommonName, Names: []map[string]string{{"O": s.Organization[0], "OU": s.OrganizationalUnit[0]}}}
	return req
}

// post sends a request to a server whose certificate is signed by r. It does not follow redirects.
func (c Client) post(ctx context.Context, url string, r root, request signRequest) (*x509.Certificate, error) {
	transport := &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: mtls.Pool(r.cert)},
	}
	defer transport.CloseIdleConnections() // also aborts a hung handshake
	if c.Dial != nil {
		transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return c.Dial(ctx, addr) }
	}
	if c.Credentials != nil {
		transport.TLSClientConfig.Certificates = []tls.Certificate{c.Credentials().Certificate}
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return readResponse(resp.StatusCode, resp.Body)
}

// readResponse returns the certificate in a cfssl response.
func readResponse(status int, body io.Reader) (*x509.Certificate, error) {
	var resp struct {
		Success bool
		Result  struct{ Certificate string }
		Errors  []struct{ Message string }
	}
	err := json.NewDecoder(io.LimitReader(body, maxResponseSize)).Decode(&resp)
	switch {
	case len(resp.Errors) > 0:
		return nil, fmt.Errorf("request rejected: %s", text.Quote(resp.Errors[0].Message))
	case err != nil || !resp.Success:
		return nil, fmt.Errorf("the response (status %d) is not a cfssl response; the URL usually ends in /api/v1/cfssl/sign", status)
	}
	certs, err := mtls.ParseCertificates([]byte(resp.Result.Certificate))
	if err != nil {
		return nil, fmt.Errorf("the certificate in the response: %w", err)
	}
	return certs[0], nil
}

// checkSigned rejects a certificate that does not match the template. The CSR comes from a node, and a CA may grant
// any attribute that the node put in the CSR.
func checkSigned(cert, template *x509.Certificate, r root) error {
	public, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	switch {
	case !ok || !public.Equal(template.PublicKey):
		return errors.New("it issued a certificate for a different key")
	case template.IsCA && !cert.IsCA:
		return fmt.Errorf("it needs a profile %q that issues CA certificates, to cross-sign the new root", crossSignProfile)
	case cert.IsCA && !template.IsCA:
		return errors.New("it has issued a CA certificate for a node; choose another profile")
	case cert.Subject.String() != template.Subject.String():
		return fmt.Errorf("it issued a certificate for %q instead of %q", cert.Subject, template.Subject)
	case !slices.Equal(mtls.NamesOf(cert), mtls.NamesOf(template)):
		return fmt.Errorf("it issued a certificate for the names %q instead of %q", mtls.NamesOf(cert), mtls.NamesOf(template))
	}
	if err := r.verify([]*x509.Certificate{cert}); err != nil {
		return fmt.Errorf(`it must sign with the root %q, for "client auth" and "server auth": %w`, r.cert.Subject, err)
	}
	return nil
}
