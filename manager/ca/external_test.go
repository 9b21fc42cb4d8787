package ca

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// fakeCFSSL applies edit to the certificate and signs it with r, as cfssl does. The real cfssl is
// tested in integration/nightly/access.
func fakeCFSSL(t *testing.T, r root, edit func(*x509.Certificate)) *clusterpb.ExternalCA {
	t.Helper()
	until := time.Now().AddDate(1, 0, 0)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		var req signRequest
		if err := json.NewDecoder(in.Body).Decode(&req); err != nil || req.Profile != "" {
			_, _ = fmt.Fprint(w, `{"success":false,"result":null,"errors":[{"code":5300,"message":"Policy violation"}]}`)
			return
		}
		name := req.Subject.Names[0]
		template := &x509.Certificate{
			PublicKey: must(requestedKey([]byte(req.CSR))), DNSNames: req.Hosts, NotBefore: time.Now(), NotAfter: until, BasicConstraintsValid: true,
			Subject: pkix.Name{CommonName: req.Subject.CN, Organization: []string{name["O"]}, OrganizationalUnit: []string{name["OU"]}},
		}
		edit(template)
		_, _ = fmt.Fprintf(w, `{"success":true,"result":{"certificate":%q}}`, must(r.sign(template)))
	}))
	own := must(r.sign(&x509.Certificate{PublicKey: keyOf(9).Public(), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: until}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{PrivateKey: keyOf(9), Certificate: [][]byte{must(mtls.ParseCertificates(own))[0].Raw}}}}
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	t.Cleanup(server.Close)
	return &clusterpb.ExternalCA{Url: server.URL}
}

func signedBy(servers ...*clusterpb.ExternalCA) *clusterpb.ClusterSpec {
	return &clusterpb.ClusterSpec{ExternalCas: servers}
}

func TestExternalCAsAreTriedFirst(t *testing.T) {
	a := newAuthority(t)
	r := must(parseRoot(a.cluster.GetRootCa(), a.secrets.GetRootCaKey()))
	good := fakeCFSSL(t, r, unchanged)
	for want, bad := range map[string]*clusterpb.ExternalCA{
		"connection refused":        {Url: "https://127.0.0.1:1"},
		"Policy violation":          {Url: good.GetUrl(), Options: map[string]string{"profile": "other"}},
		"unknown authority":         fakeCFSSL(t, must(parseRoot(newRoot(t))), unchanged),
		"a different key":           fakeCFSSL(t, r, func(c *x509.Certificate) { c.PublicKey = keyOf(1).Public() }),
		"CA certificate for a node": fakeCFSSL(t, r, func(c *x509.Certificate) { c.IsCA = true }),
		"CN=other":                  fakeCFSSL(t, r, func(c *x509.Certificate) { c.Subject.CommonName = "other" }),
		"certificate for the names": fakeCFSSL(t, r, func(c *x509.Certificate) { c.DNSNames = nil }),
		"client auth":               fakeCFSSL(t, r, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }),
	} {
		if _, err := a.Configure(t.Context(), signedBy(bad)); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("Configure = %v, want %q", err, want)
		}
		if _, err := a.Configure(t.Context(), signedBy(bad, good)); err != nil {
			t.Errorf("%s, followed by a working CA: %v", want, err)
		}
	}
}

func TestRootWithoutItsKey(t *testing.T) {
	cert, key := newRoot(t)
	s := rotated(t, newClusterState(t), signedBy(fakeCFSSL(t, must(parseRoot(cert, key)), unchanged)), cert, nil)
	a := authorityIn(s)
	lifetime := time.Until(must(a.Issue(t.Context(), "n1", worker)).NotAfter())
	if len(s.Secrets().GetRootCaKey()) > 0 {
		t.Error("the managers still have a key")
	}
	if _, err := a.Configure(t.Context(), signedBy()); !errdefs.IsInvalidArgument(err) {
		t.Errorf("removing the only signer: %v, want an invalid argument", err)
	}
	other, _ := newRoot(t)
	if _, err := a.Rotate(t.Context(), signedBy(&clusterpb.ExternalCA{Url: "https://other"}), other, nil); !errdefs.IsInvalidArgument(err) {
		t.Errorf("rotating directly to another external CA: %v, want an invalid argument", err)
	}
	s = rotated(t, s, nil, cert, key)
	if !bytes.Equal(s.Secrets().GetRootCaKey(), key) || len(s.Cluster().GetSpec().GetExternalCas()) > 0 {
		t.Error("the managers did not switch from the external CA to the root key")
	}
	if revoked := spec.LongestCertExpiry(s.Cluster()); revoked < lifetime {
		t.Errorf("a node is revoked for %s, less than its certificate lifetime of %s", revoked, lifetime)
	}
}

func FuzzAnswer(f *testing.F) {
	cert, _ := newRoot(f)
	f.Add(fmt.Sprintf(`{"success":true,"result":{"certificate":%q}}`, cert))
	f.Add(`{"errors":[{"message":"two\nlines"}]}`)
	f.Add("404 page not found")
	f.Fuzz(func(t *testing.T, body string) {
		if cert, err := readResponse(http.StatusOK, strings.NewReader(body)); (cert == nil) == (err == nil) || err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("readAnswer = %v, %v", cert, err)
		}
	})
}
