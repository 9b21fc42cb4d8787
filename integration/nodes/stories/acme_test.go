package stories

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

const (
	acmeStack = `services: {web: {image: "nginx:latest", x-muster: {routes: [{host: compose.test, port: 80}]}}}`
	// acmeIngress serves ingress.test from a pod.
	acmeIngress = `{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: web, image: "nginx:latest", imagePullPolicy: IfNotPresent}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080, targetPort: 80}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  tls: [{hosts: [ingress.test]}]
  rules: [{host: ingress.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 8080}}}}]}}]
`
)

// TestCertificatesFromPebble kills the leader during an order, and then follows the renewal. The CA reaches compose.test
// only on port 443.
func TestCertificatesFromPebble(t *testing.T) {
	program := needs.Cached(t, "pebble/pebble")
	f := fleet.Start(t, 3, 3, kubectl.Flag)
	f.Load(pack.Nginx("nginx:latest"))
	leader, survivor, other := byLeadership(f)
	ca := startPebble(t, f, program, 30*time.Second, map[string]netip.Addr{"flag.test.": survivor.Addr, "ingress.test.": other.Addr, "compose.test.": f.Clients[1].Addr})
	relayTCP(t, &f.Clients[1].Namespace, ":443", netip.AddrPortFrom(other.Addr, 443).String(), func() {})
	survivor.MustMuster("swarm", "update", "--acme-directory", "https://"+ca.host.Addr.String()+":14001/dir", "--acme-ca", ca.path("server.pem"), "--acme-email", "admin@example.org")
	survivor.MustMuster("service", "create", "-q", "--name", "web", "--constraint", "node.hostname=="+other.Name, "--update-monitor", "1ms", "nginx:latest")

	survivor.MustMuster("service", "update", "-d", "--route-add", "host=flag.test,port=80", "web")
	f.Eventually("the validation", time.Minute, func() error {
		if !ca.validating.Load() {
			return errors.New(survivor.MustMuster("route", "ls", "--format", "{{.Message}}"))
		}
		return nil
	})
	leader.Kill()
	close(ca.resume)
	first := ca.await(t, "flag.test", nil, survivor, other)
	log, _ := os.ReadFile(ca.path("log"))
	if before, _, _ := strings.Cut(string(log), "Issued certificate"); strings.Count(before, "Added order") != 1 {
		t.Errorf("the new leader did not resume the order:\n%s", log)
	}

	if err := os.WriteFile(ca.path("stack.yaml"), []byte(acmeStack), 0o600); err != nil {
		t.Fatal(err)
	}
	survivor.MustMuster("stack", "deploy", "-d", "-c", ca.path("stack.yaml"), "site")
	kubectl.New(t, survivor).Apply(acmeIngress)
	leader.Start()
	ca.await(t, "flag.test", first, f.Nodes...)
	ca.await(t, "ingress.test", nil, f.Nodes...)
	ca.await(t, "compose.test", nil, f.Nodes...)
	if events := survivor.MustMuster("events", "--since", "1h", "--until", "0s"); !strings.Contains(events, "certificate: failed") || !strings.Contains(events, "http-01 challenge") {
		t.Errorf("no event reports the failed challenge of compose.test:\n%s", events)
	}
}

// byLeadership returns the three managers of a fleet.
func byLeadership(f *fleet.Fleet) (leader, second, third *nodes.Node) {
	at := slices.IndexFunc(f.Nodes, func(n *nodes.Node) bool {
		return strings.Contains(n.MustMuster("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"), n.Name+" Leader")
	})
	return f.Nodes[at], f.Nodes[(at+1)%3], f.Nodes[(at+2)%3]
}

// pebble is Let's Encrypt's test CA on a host outside the cluster. The cluster cannot reach the CA from the first
// validation until the "resume" channel is closed.
type pebble struct {
	host       *nodes.Client
	dir        string
	roots      *x509.CertPool
	validating atomic.Bool
	resume     chan struct{}
}

func (p *pebble) path(name string) string { return filepath.Join(p.dir, name) }

func startPebble(t *testing.T, f *fleet.Fleet, program string, validity time.Duration, records map[string]netip.Addr) *pebble {
	t.Helper()
	p := newPebble(t, f)
	p.serveDNS(t, records)
	p.start(t, f, program, 53, fmt.Sprintf(`"profiles": {"default": {"validityPeriod": %.0f}}`, validity.Seconds()))
	return p
}

func newPebble(t *testing.T, f *fleet.Fleet) *pebble {
	t.Helper()
	return &pebble{host: f.Clients[0], dir: t.TempDir(), roots: x509.NewCertPool(), resume: make(chan struct{})}
}

// start runs the CA with additional settings in JSON. The CA's resolver is at a port of its own host.
func (p *pebble) start(t *testing.T, f *fleet.Fleet, program string, dnsPort uint16, settings string) {
	t.Helper()
	config := fmt.Sprintf(`{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80, "tlsPort": 443, "keyAlgorithm": "ecdsa",
		"certificate": %q, "privateKey": %q, "retryAfter": {"authz": 1, "order": 1}, %s}}`, p.path("server.pem"), p.path("server.key"), settings)
	log, err := os.Create(p.path("log"))
	if err := errors.Join(err, os.WriteFile(p.path("config.json"), []byte(config), 0o600), p.writeServerCertificate()); err != nil {
		t.Fatal(err)
	}
	relayTCP(t, &p.host.Namespace, ":14001", netip.AddrPortFrom(p.host.Addr, 14000).String(), func() {
		if p.validating.Load() {
			select {
			case <-p.resume:
			case <-t.Context().Done():
			}
		}
	})
	cmd := p.host.Command(t.Context(), program, "-config", p.path("config.json"), "-dnsserver", netip.AddrPortFrom(p.host.Addr, dnsPort).String())
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0"}, log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Wait(), log.Close() })
	f.Eventually("Pebble's root", time.Minute, func() error {
		root, _, err := p.get(t, p.host.Dial, "https://"+p.host.Addr.String()+":15000/roots/0")
		p.roots.AppendCertsFromPEM(root)
		return err
	})
}

func (p *pebble) writeServerCertificate() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{IPAddresses: []net.IP{p.host.Addr.AsSlice()}, NotAfter: time.Now().Add(time.Hour)}
	template.Subject.CommonName = "pebble"
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, failed := x509.MarshalPKCS8PrivateKey(key)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	p.roots.AppendCertsFromPEM(certificate)
	return errors.Join(err, failed, os.WriteFile(p.path("server.pem"), certificate, 0o600),
		os.WriteFile(p.path("server.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
}

// serveDNS serves A records over TCP, which Pebble uses.
func (p *pebble) serveDNS(t *testing.T, records map[string]netip.Addr) {
	t.Helper()
	listener, err := p.host.Listen(t.Context(), ":53")
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{Listener: listener, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		p.validating.Store(true)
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
func (p *pebble) get(t *testing.T, dial fleet.Dialer, url string) ([]byte, *x509.Certificate, error) {
	t.Helper()
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DialContext: dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: p.roots, MinVersion: tls.VersionTLS13},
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

// await waits until the nodes serve a host with a certificate from Pebble other than old, and returns the certificate.
func (p *pebble) await(t *testing.T, host string, old *x509.Certificate, through ...*nodes.Node) (served *x509.Certificate) {
	t.Helper()
	for _, n := range through {
		nodes.Eventually(t, host+" on "+n.Name, 2*time.Minute, func() (err error) {
			if _, served, err = p.get(t, fleet.RoundRobin(&p.host.Namespace, n), "https://"+host+"/quiet"); err == nil && served.Equal(old) {
				err = errors.New("the certificate has not been renewed")
			}
			return err
		})
	}
	return served
}

// relayTCP forwards the connections to an address of a host until the test ends. It calls admit before it forwards each
// connection.
func relayTCP(t *testing.T, on *nodes.Namespace, from, to string, admit func()) {
	t.Helper()
	listener, err := on.Listen(t.Context(), from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			go func() {
				defer in.Close()
				admit()
				if out, err := on.Dial(t.Context(), "tcp", to); err == nil {
					defer out.Close()
					go func() { _, _ = io.Copy(out, in) }()
					_, _ = io.Copy(in, out)
				}
			}()
		}
	}()
}
