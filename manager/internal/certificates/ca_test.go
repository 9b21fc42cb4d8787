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
	"math/big"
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
	caLifetime = 12 * 24 * time.Hour
	// closeConnection is the status for a request that gets no response.
	closeConnection = -1
)

// fakeCA is an ACME server in memory. It does not verify signatures.
type fakeCA struct {
	keys     *clusterpb.RouteKeys
	listener *bufconn.Listener
	// before is called for each request with the first segment of its path. It may block, or return a status to fail with.
	before func(step string) int
	// validate returns the reason why a challenge fails, or "".
	validate func(host, kind, token string) string
	lifetime time.Duration
	// skew is added to the CA's clock when it signs a certificate.
	skew time.Duration
	// statuses are the reported statuses of challenges, by type.
	statuses map[string]string
	// window returns the start of the renewal window for the certificate of an order.
	window func(order int) time.Time
	// bindings are the unused key IDs for external account binding. If it is not nil, the CA requires a binding.
	bindings        map[string]bool
	rejectsReplaces bool
	// staysPending keeps an authorization pending after a failed validation, as step-ca does.
	staysPending bool

	mu         sync.Mutex
	orders     []*fakeOrder
	hasAccount bool
}

type fakeOrder struct {
	host, status, problem, request string
	created                        time.Time
	chain                          []byte
}

func startCA(t *testing.T) *fakeCA {
	t.Helper()
	ca := &fakeCA{keys: newKeys("ca", time.Now()), listener: bufconn.Listen(1 << 16), lifetime: caLifetime, before: func(string) int { return 0 }}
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

// requests describes the optional fields of all orders.
func (ca *fakeCA) requests() (all []string) {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	for _, o := range ca.orders {
		all = append(all, o.request)
	}
	return all
}

// payload has the fields of all requests.
type payload struct {
	Identifiers            []struct{ Value string }
	CSR, Profile, Replaces string
	OnlyReturnExisting     bool
	ExternalAccountBinding struct{ Protected string }
}

func decode[T any](encoded string) (v T) {
	_ = json.Unmarshal(must(base64.RawURLEncoding.DecodeString(encoded)), &v)
	return v
}

func reject(w http.ResponseWriter, status int, kind string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type":"urn:ietf:params:acme:error:%s","detail":%[1]q}`, kind)
}

func (ca *fakeCA) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var jws struct{ Payload string }
	_ = json.NewDecoder(r.Body).Decode(&jws)
	request := decode[payload](jws.Payload)
	step, rest, _ := strings.Cut(r.URL.Path[1:], "/")
	w.Header().Set("Replay-Nonce", rand.Text())
	w.Header().Set("Content-Type", "application/json")
	switch status := ca.before(step); status {
	case 0:
	case closeConnection:
		panic(http.ErrAbortHandler)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "86400")
		reject(w, status, "serverInternal")
		return
	default:
		w.WriteHeader(status)
		return
	}
	ca.mu.Lock()
	defer ca.mu.Unlock()
	switch step {
	case "directory", "nonce":
		// The client caches a directory for the whole process, so its content must depend only on its URL.
		info := map[string]string{"ari": caURL + "/info"}[rest]
		fmt.Fprintf(w, `{"newNonce":"%s/nonce","newAccount":"%[1]s/account","newOrder":"%[1]s/new","renewalInfo":%q,"meta":{"profiles":{"shortlived":""}}}`, caURL, info)
	case "account":
		ca.serveAccount(w, request)
	case "info":
		_, serial, _ := strings.Cut(rest, ".")
		start := ca.window(int(must(base64.RawURLEncoding.DecodeString(serial))[0]) - 1)
		fmt.Fprintf(w, `{"suggestedWindow":{"start":%q,"end":%q}}`, start.Format(time.RFC3339), start.Add(time.Minute).Format(time.RFC3339))
	case "new":
		if ca.rejectsReplaces && request.Replaces != "" {
			reject(w, http.StatusConflict, "alreadyReplaced")
			return
		}
		ca.orders = append(ca.orders, &fakeOrder{
			host: request.Identifiers[0].Value, status: "pending", created: time.Now(),
			request: fmt.Sprintf("profile=%s replaces=%t", request.Profile, request.Replaces != ""),
		})
		w.Header().Set("Location", fmt.Sprint(caURL, "/order/", len(ca.orders)-1))
		w.WriteHeader(http.StatusCreated)
		ca.serveOrder(w, "order", len(ca.orders)-1, "")
	default:
		ca.serveOrder(w, step, must(strconv.Atoi(rest)), request.CSR)
	}
}

func (ca *fakeCA) serveAccount(w http.ResponseWriter, request payload) {
	keyID := decode[struct{ Kid string }](request.ExternalAccountBinding.Protected).Kid
	switch {
	case !ca.hasAccount && request.OnlyReturnExisting:
		reject(w, http.StatusBadRequest, "accountDoesNotExist")
	case keyID != "" && !ca.bindings[keyID]:
		reject(w, http.StatusForbidden, "unauthorized")
	case !ca.hasAccount && ca.bindings != nil && keyID == "":
		reject(w, http.StatusForbidden, "externalAccountRequired")
	default:
		ca.hasAccount = true
		delete(ca.bindings, keyID)
		w.Header().Set("Location", caURL+"/account")
		fmt.Fprint(w, "{}")
	}
}

func (ca *fakeCA) serveOrder(w http.ResponseWriter, step string, n int, csr string) {
	o := ca.orders[n]
	switch step {
	case "http-01", "tls-alpn-01", "dns-01":
		o.status = "ready"
		if o.problem = ca.validate(o.host, step, fmt.Sprint("token", n)); o.problem != "" {
			o.status = "invalid"
			if ca.staysPending {
				o.status = "pending"
			}
		}
		fmt.Fprint(w, "{}")
	case "authorization":
		var challenges []string
		for _, kind := range []string{"dns-01", "tls-alpn-01", "http-01"} {
			if kind == "dns-01" || !strings.HasPrefix(o.host, "*") {
				challenges = append(challenges, fmt.Sprintf(`{"type":%q,"url":"%s/%[1]s/%[3]d","token":"token%[3]d","error":{"detail":%q},"status":%q}`, kind, caURL, n, o.problem, ca.statuses[kind]))
			}
		}
		fmt.Fprintf(w, `{"status":%q,"challenges":[%s]}`, strings.Replace(o.status, "ready", "valid", 1), strings.Join(challenges, ","))
	case "certificate":
		w.Header().Set("Content-Type", "application/pem-certificate-chain")
		_, _ = w.Write(o.chain)
	case "finalize":
		request := must(x509.ParseCertificateRequest(must(base64.RawURLEncoding.DecodeString(csr))))
		root, _ := pem.Decode(ca.keys.GetCa())
		leaf := &x509.Certificate{SerialNumber: big.NewInt(int64(n + 1)), DNSNames: request.DNSNames, NotBefore: time.Now().Add(ca.skew), NotAfter: time.Now().Add(ca.skew + ca.lifetime)}
		der := must(x509.CreateCertificate(rand.Reader, leaf, must(x509.ParseCertificate(root.Bytes)), request.PublicKey, parseKey(ca.keys.GetCaKey())))
		o.status, o.chain = "valid", encodeChain(der)
		fallthrough
	default:
		fmt.Fprintf(w, `{"status":%q,"authorizations":["%s/authorization/%d"],"finalize":"%[2]s/finalize/%[3]d","certificate":"%[2]s/certificate/%[3]d"}`, o.status, caURL, n)
	}
}
