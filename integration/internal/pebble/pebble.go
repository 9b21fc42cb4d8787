package pebble

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// Server is Let's Encrypt's test CA on a host outside the cluster. The cluster cannot reach the CA from the first
// validation until the "resume" channel is closed.
type Server struct {
	Host       *nodes.Client
	Dir        string
	Roots      *x509.CertPool
	Validating atomic.Bool
	Resume     chan struct{}
}

// Path returns the path of a file in the CA's directory.
func (p *Server) Path(name string) string { return filepath.Join(p.Dir, name) }

// Start runs a CA that issues certificates of a validity, with a resolver that has the given A records.
func Start(t *testing.T, f *fleet.Fleet, program string, validity time.Duration, records map[string]netip.Addr) *Server {
	t.Helper()
	p := New(t, f)
	p.serveDNS(t, records)
	p.Start(t, f, program, 53, fmt.Sprintf(`"profiles": {"default": {"validityPeriod": %.0f}}`, validity.Seconds()))
	return p
}

// New returns a CA that is not started yet.
func New(t *testing.T, f *fleet.Fleet) *Server {
	t.Helper()
	return &Server{Host: f.Clients[0], Dir: t.TempDir(), Roots: x509.NewCertPool(), Resume: make(chan struct{})}
}

// Start runs the CA with additional settings in JSON. The CA's resolver is at a port of its own host.
func (p *Server) Start(t *testing.T, f *fleet.Fleet, program string, dnsPort uint16, settings string) {
	t.Helper()
	config := fmt.Sprintf(`{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80, "tlsPort": 443, "keyAlgorithm": "ecdsa",
		"certificate": %q, "privateKey": %q, "retryAfter": {"authz": 1, "order": 1}, %s}}`, p.Path("server.pem"), p.Path("server.key"), settings)
	log, err := os.Create(p.Path("log"))
	if err := errors.Join(err, os.WriteFile(p.Path("config.json"), []byte(config), 0o600), p.writeServerCertificate()); err != nil {
		t.Fatal(err)
	}
	RelayTCP(t, &p.Host.Namespace, ":14001", netip.AddrPortFrom(p.Host.Addr, 14000).String(), func() {
		if p.Validating.Load() {
			select {
			case <-p.Resume:
			case <-t.Context().Done():
			}
		}
	})
	cmd := p.Host.Command(t.Context(), program, "-config", p.Path("config.json"), "-dnsserver", netip.AddrPortFrom(p.Host.Addr, dnsPort).String())
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0"}, log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Wait(), log.Close() })
	f.Eventually("Pebble's root", time.Minute, func() error {
		root, _, err := p.get(t, p.Host.Dial, "https://"+p.Host.Addr.String()+":15000/roots/0")
		p.Roots.AppendCertsFromPEM(root)
		return err
	})
}

func (p *Server) writeServerCertificate() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{IPAddresses: []net.IP{p.Host.Addr.AsSlice()}, NotAfter: time.Now().Add(time.Hour)}
	template.Subject.CommonName = "pebble"
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, failed := x509.MarshalPKCS8PrivateKey(key)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	p.Roots.AppendCertsFromPEM(certificate)
	return errors.Join(err, failed, os.WriteFile(p.Path("server.pem"), certificate, 0o600),
		os.WriteFile(p.Path("server.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
}

// serveDNS serves A records over TCP, which Pebble uses.
func (p *Server) serveDNS(t *testing.T, records map[string]netip.Addr) {
	t.Helper()
	listener, err := p.Host.Listen(t.Context(), ":53")
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{Listener: listener, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		p.Validating.Store(true)
		reply, q := new(dns.Msg).SetReply(query), query.Question[0]
		if addr, ok := records[q.Name]; ok && q.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: addr.AsSlice()}}
		}
		_ = w.WriteMsg(reply)
	})}
	go func() { _ = server.ActivateAndServe() }()
	t.Cleanup(func() { _ = listener.Close() })
}

// get returns the body of a successful response, and the server's certificate.
func (p *Server) get(t *testing.T, dial fleet.Dialer, url string) ([]byte, *x509.Certificate, error) {
	t.Helper()
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DialContext: dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: p.Roots, MinVersion: tls.VersionTLS13},
	}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		return nil, nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, nil, errors.New(response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return body, response.TLS.PeerCertificates[0], err
}

// Await waits until the nodes serve a host with a certificate from Pebble other than old, and returns the certificate.
func (p *Server) Await(t *testing.T, host string, old *x509.Certificate, through ...*nodes.Node) (served *x509.Certificate) {
	t.Helper()
	for _, n := range through {
		nodes.Eventually(t, host+" on "+n.Name, 2*time.Minute, func() (err error) {
			if _, served, err = p.get(t, fleet.RoundRobin(&p.Host.Namespace, n), "https://"+host+"/quiet"); err == nil && served.Equal(old) {
				err = errors.New("the certificate has not been renewed")
			}
			return err
		})
	}
	return served
}

// RequestRenewal moves the renewal window of a certificate into the past, as a CA does before a revocation.
func (p *Server) RequestRenewal(t *testing.T, c *x509.Certificate) {
	t.Helper()
	body, _ := json.Marshal(map[string]string{
		"Certificate": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})),
		"ARIResponse": `{"suggestedWindow": {"start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00Z"}}`,
	})
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DialContext: p.Host.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: p.Roots, MinVersion: tls.VersionTLS13},
	}}
	response, err := client.Post("https://"+p.Host.Addr.String()+":15000/set-renewal-info/", "application/json", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if response.Body.Close(); response.StatusCode != http.StatusOK {
		t.Fatal(response.Status)
	}
}
