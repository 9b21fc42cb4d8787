package mtls_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/mtls/mtlstest"
	"github.com/muster/muster/proto/call"
)

// handshake performs a handshake and returns each side's error. A client sees the server's rejection
// only when it reads.
func handshake(t *testing.T, server, client *tls.Config) (state tls.ConnectionState, serverErr, clientErr error) {
	t.Helper()
	// Use TCP, because with net.Pipe both sides could block writing an alert.
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	done := make(chan error, 1)
	go func() {
		raw, err := l.Accept()
		if err != nil {
			done <- err
			return
		}
		defer func() { _ = raw.Close() }()
		conn := tls.Server(raw, server)
		err = conn.Handshake()
		state = conn.ConnectionState()
		if err == nil {
			_, err = conn.Write([]byte("x"))
		}
		done <- err
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = raw.Close() }()
	if err := raw.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	_, clientErr = io.ReadFull(tls.Client(raw, client), make([]byte, 1))
	_ = raw.Close()
	return state, <-done, clientErr
}

func TestHandshakeAuthorization(t *testing.T) {
	ca, foreign := mtlstest.New(t, "c1"), mtlstest.New(t, "c2")
	impostor := mtlstest.New(t, "c1") // same cluster ID, different key
	expired := time.Now().Add(-time.Minute)
	protocols := map[string]call.Callers{"h2": call.Anyone, "raft": call.Manager}

	tests := map[string]struct {
		server, client       *mtls.Credentials // a nil client is anonymous
		want                 mtls.Peer
		protocol             string
		serverErr, clientErr string // "" on success
	}{
		"manager to manager": {ca.Issue("m1", mtlstest.Manager), ca.Issue("m2", mtlstest.Manager), mtls.AnyManager(), "raft", "", ""},
		"worker to manager":  {ca.Issue("m1", mtlstest.Manager), ca.Issue("w1", mtlstest.Worker), mtls.AnyManager(), "h2", "", ""},
		"named node":         {ca.Issue("w2", mtlstest.Worker), ca.Issue("w1", mtlstest.Worker), mtls.Peer{NodeID: "w2"}, "h2", "", ""},
		"any node":           {ca.Issue("w2", mtlstest.Worker), ca.Issue("w1", mtlstest.Worker), mtls.Peer{}, "h2", "", ""},
		"wrong node":         {ca.Issue("w3", mtlstest.Worker), ca.Issue("w1", mtlstest.Worker), mtls.Peer{NodeID: "w2"}, "h2", "remote error", "not w2"},
		"worker as manager":  {ca.Issue("w2", mtlstest.Worker), ca.Issue("w1", mtlstest.Worker), mtls.AnyManager(), "h2", "remote error", "node w2 is a worker, a manager is required"},
		"worker on raft":     {ca.Issue("m1", mtlstest.Manager), ca.Issue("w1", mtlstest.Worker), mtls.AnyManager(), "raft", "protocol raft is for managers, not for worker w1", "bad certificate"},
		"anonymous on h2":    {ca.Issue("m1", mtlstest.Manager), nil, mtls.Peer{}, "h2", "", ""},
		"anonymous on raft":  {ca.Issue("m1", mtlstest.Manager), nil, mtls.Peer{}, "raft", "not for a node without a certificate", "bad certificate"},
		"no protocol":        {ca.Issue("m1", mtlstest.Manager), nil, mtls.Peer{}, "", "requested no protocol", "bad certificate"},
		"demoted":            {ca.Issue("m1", mtlstest.Manager), ca.Issue("demoted", mtlstest.Manager), mtls.AnyManager(), "raft", "is for managers, not for worker demoted", "bad certificate"},
		"removed":            {ca.Issue("m1", mtlstest.Manager), ca.Issue("gone", mtlstest.Worker), mtls.AnyManager(), "h2", "node gone was removed", "bad certificate"},
		"foreign server":     {foreign.Issue("m1", mtlstest.Manager), ca.Issue("w1", mtlstest.Worker), mtls.AnyManager(), "h2", "remote error", "m1 belongs to another cluster (c2, this is c1)"},
		"impostor":           {impostor.Issue("m1", mtlstest.Manager), ca.Issue("w1", mtlstest.Worker), mtls.AnyManager(), "h2", "remote error", "certificate of node m1 is not valid for cluster c1"},
		"expired server":     {ca.IssueUntil("m1", mtlstest.Manager, expired), ca.Issue("w1", mtlstest.Worker), mtls.AnyManager(), "h2", "remote error", "certificate of node m1 expired on"},
		"expired client":     {ca.Issue("m1", mtlstest.Manager), ca.IssueUntil("w1", mtlstest.Worker, expired), mtls.AnyManager(), "h2", "EOF", "certificate of node w1 expired on"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			server := mtls.Server{
				Credentials: mtlstest.Holding(tt.server).Current,
				Protocols:   protocols,
				Standing:    func(string) mtls.Standing { return effectiveRole },
			}
			_, serverErr, clientErr := handshake(t, server.TLS(), clientTLS(tt.client, tt.want, tt.protocol))
			checkError(t, "server", serverErr, tt.serverErr)
			checkError(t, "client", clientErr, tt.clientErr)
		})
	}
}

// effectiveRole returns the effective role of a test node.
func effectiveRole(id string, kind call.Callers) (call.Callers, error) {
	switch id {
	case "gone":
		return 0, call.ErrRemoved(id)
	case "demoted":
		return call.Worker, nil
	}
	return kind, nil
}

// TestServerRejectsForeignClients has clients that do not verify the server.
func TestServerRejectsForeignClients(t *testing.T) {
	ca, foreign, impostor := mtlstest.New(t, "c1"), mtlstest.New(t, "c2"), mtlstest.New(t, "c1")
	server := mtls.Server{
		Credentials: mtlstest.Holding(ca.Issue("m1", mtlstest.Manager)).Current,
		Protocols:   map[string]call.Callers{"h2": call.Anyone},
	}
	tests := map[string]struct {
		client *mtls.Credentials
		want   string
	}{
		"foreign":  {foreign.Issue("m2", mtlstest.Manager), "m2 belongs to another cluster"},
		"impostor": {impostor.Issue("m2", mtlstest.Manager), "m2 is not valid for cluster c1"},
		"expired":  {ca.IssueUntil("m2", mtlstest.Manager, time.Now().Add(-time.Minute)), "m2 expired on"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err, _ := handshake(t, server.TLS(), &tls.Config{
				NextProtos:         []string{"h2"},
				Certificates:       []tls.Certificate{tt.client.Certificate},
				InsecureSkipVerify: true,
			})
			checkError(t, "server", err, tt.want)
		})
	}
}

func TestNoOldTLS(t *testing.T) {
	server := mtls.Server{
		Credentials: mtlstest.Holding(mtlstest.New(t, "c1").Issue("m1", mtlstest.Manager)).Current,
		Protocols:   map[string]call.Callers{"h2": call.Anyone},
	}
	old := clientTLS(nil, mtls.Peer{}, "h2")
	old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	_, err, _ := handshake(t, server.TLS(), old)
	checkError(t, "server", err, "unsupported versions")
}

// TestRenewalNeedsNoRestart replaces the credentials while the TLS configurations are in use.
func TestRenewalNeedsNoRestart(t *testing.T) {
	ca := mtlstest.New(t, "c1")
	m, w := mtlstest.Holding(ca.Issue("m1", mtlstest.Manager)), mtlstest.Holding(ca.Issue("n1", mtlstest.Worker))
	server := mtls.Server{Credentials: m.Current, Protocols: map[string]call.Callers{"raft": call.AnyNode}}.TLS()
	client := mtls.ClientTLS(w.Current, mtls.AnyManager(), "raft")

	for _, next := range []*mtls.Credentials{ca.Issue("n1", mtlstest.Worker), ca.Issue("n1", mtlstest.Manager)} {
		w.Set(next)
		state, serverErr, clientErr := handshake(t, server, client)
		if err := errors.Join(serverErr, clientErr); err != nil {
			t.Fatal(err)
		}
		if !state.PeerCertificates[0].Equal(next.Certificate.Leaf) {
			t.Errorf("server saw an old certificate, %v", state.PeerCertificates[0].Subject)
		}
	}
	// A new root on both sides is picked up too.
	other := mtlstest.New(t, "c1")
	m.Set(other.Issue("m1", mtlstest.Manager))
	if _, _, err := handshake(t, server, client); err == nil {
		t.Error("client accepts a root it does not know yet")
	}
	w.Set(other.Issue("n1", mtlstest.Worker))
	_, serverErr, clientErr := handshake(t, server, client)
	if err := errors.Join(serverErr, clientErr); err != nil {
		t.Error(err)
	}
}

func TestWithoutCredentials(t *testing.T) {
	none := new(mtls.Holder)
	server := mtls.Server{Credentials: none.Current, Protocols: map[string]call.Callers{"h2": call.Anyone}}
	_, err, _ := handshake(t, server.TLS(), clientTLS(nil, mtls.Peer{}, "h2"))
	checkError(t, "server", err, "it is not part of a cluster")
}

// clientTLS returns a client config. Without credentials it is anonymous and skips verification.
func clientTLS(c *mtls.Credentials, want mtls.Peer, protocol string) *tls.Config {
	if c != nil {
		return mtls.ClientTLS(mtlstest.Holding(c).Current, want, protocol)
	}
	config := &tls.Config{InsecureSkipVerify: true}
	if protocol != "" {
		config.NextProtos = []string{protocol}
	}
	return config
}

func checkError(t *testing.T, side string, err error, want string) {
	t.Helper()
	switch {
	case want == "" && err != nil:
		t.Errorf("%s: %v", side, err)
	case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
		t.Errorf("%s error = %v, want %q", side, err, want)
	}
}
