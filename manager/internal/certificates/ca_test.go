package certificates

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	caURL      = "https://ca.test"
	caLifetime = 6 * 24 * time.Hour
)

// fakeCA is an ACME server in memory. It does not verify signatures.
type fakeCA struct {
	keys     *clusterpb.RouteKeys
	listener *bufconn.Listener
	// before is called for each request with the first segment of its path. It may block, or return a status to fail with.
	before func(step string) int
	// validate returns the reason why a challenge fails, or "".
	validate func(host, kind, token string) string

	mu     sync.Mutex
	orders []*fakeOrder
}

type fakeOrder struct {
	host, status, problem string
	created               time.Time
	chain                 []byte
}

func startCA(t *testing.T) *fakeCA {
	t.Helper()
	ca := &fakeCA{keys: newKeys("ca", time.Now()), listener: bufconn.Listen(1 << 16), before: func(string) int { return 0 }}
	pair := issue(ca.keys, "ca.test", time.Now()).GetPem()
	server := &http.Server{
		Handler: ca, ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0),
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(pair, pair))}, MinVersion: tls.VersionTLS13},
	}
	go func() { _ = server.ServeTLS(ca.listener, "", "") }()
	t.Cleanup(func() { _ = server.Close() })
	return ca
}

// created returns the times of all orders, relative to start.
func (ca *fakeCA) created(start time.Time) (times []time.Duration) {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	for _, o := range ca.orders {
		times = append(times, o.created.Sub(start))
	}
	return times
}

func (ca *fakeCA) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var jws struct{ Payload string }
	var payload struct {
		Identifiers []struct{ Value string }
		CSR         string
	}
	_ = json.NewDecoder(r.Body).Decode(&jws)
	_ = json.Unmarshal(must(base64.RawURLEncoding.DecodeString(jws.Payload)), &payload)
	step, number, _ := strings.Cut(r.URL.Path[1:], "/")
	w.Header().Set("Replay-Nonce", rand.Text())
	if status := ca.before(step); status != 0 {
		w.Header().Set("Retry-After", "86400")
		w.WriteHeader(status)
		fmt.Fprint(w, `{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too many orders"}`)
		return
	}
	ca.mu.Lock()
	defer ca.mu.Unlock()
	switch step {
	case "directory", "nonce":
		fmt.Fprintf(w, `{"newNonce":"%s/nonce","newAccount":"%[1]s/account","newOrder":"%[1]s/new"}`, caURL)
	case "account":
		w.Header().Set("Location", caURL+"/account")
		fmt.Fprint(w, "{}")
	case "new":
		ca.orders = append(ca.orders, &fakeOrder{host: payload.Identifiers[0].Value, status: "pending", created: time.Now()})
		w.Header().Set("Location", fmt.Sprint(caURL, "/order/", len(ca.orders)-1))
		w.WriteHeader(http.StatusCreated)
		ca.serveOrder(w, "order", len(ca.orders)-1, "")
	default:
		ca.serveOrder(w, step, must(strconv.Atoi(number)), payload.CSR)
	}
}

func (ca *fakeCA) serveOrder(w io.Writer, step string, n int, csr string) {
	o := ca.orders[n]
	switch step {
	case "http-01", "tls-alpn-01":
		o.status = "ready"
		if o.problem = ca.validate(o.host, step, fmt.Sprint("token", n)); o.problem != "" {
			o.status = "invalid"
		}
		fmt.Fprint(w, "{}")
	case "authorization":
		fmt.Fprintf(w, `{"status":%q,"challenges":[{"type":"tls-alpn-01","url":"%s/tls-alpn-01/%d","token":"token%[3]d"},
			{"type":"http-01","url":"%[2]s/http-01/%[3]d","token":"token%[3]d","error":{"detail":%[4]q}}]}`, strings.Replace(o.status, "ready", "valid", 1), caURL, n, o.problem)
	case "certificate":
		_, _ = w.Write(o.chain)
	case "finalize":
		request := must(x509.ParseCertificateRequest(must(base64.RawURLEncoding.DecodeString(csr))))
		root, _ := pem.Decode(ca.keys.GetCa())
		leaf := &x509.Certificate{DNSNames: request.DNSNames, NotBefore: time.Now(), NotAfter: time.Now().Add(caLifetime)}
		der := must(x509.CreateCertificate(rand.Reader, leaf, must(x509.ParseCertificate(root.Bytes)), request.PublicKey, parseKey(ca.keys.GetCaKey())))
		o.status, o.chain = "valid", encodeChain(der)
		fallthrough
	default:
		fmt.Fprintf(w, `{"status":%q,"authorizations":["%s/authorization/%d"],"finalize":"%[2]s/finalize/%[3]d","certificate":"%[2]s/certificate/%[3]d"}`, o.status, caURL, n)
	}
}
