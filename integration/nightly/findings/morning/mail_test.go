package morning

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// mailServer is Mailpit on a client host. It requires STARTTLS and a login.
type mailServer struct{ host *nodes.Client }

// startMailServer must precede the start of the daemons, which then trust its certificate.
func startMailServer(t *testing.T, program string, host *nodes.Client) mailServer {
	t.Helper()
	dir := t.TempDir()
	pair := filepath.Join(dir, "pair.pem")
	if err := os.WriteFile(pair, story.Try(fleet.SelfSigned(host.Addr.String(), x509.NewCertPool())).Must(t), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", pair)
	server := host.Command(t.Context(), program, "--quiet", "--disable-version-check", "--smtp-disable-rdns",
		"--database", filepath.Join(dir, "mail.db"), "--listen", netip.AddrPortFrom(host.Addr, 8025).String(),
		"--smtp", netip.AddrPortFrom(host.Addr, 587).String(), "--smtp-require-starttls", "--smtp-tls-cert", pair, "--smtp-tls-key", pair)
	server.Env = []string{"MP_SMTP_AUTH=alerts:hunter2"}
	server.Stderr = t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the test's context kills it
	m := mailServer{host}
	nodes.Eventually(t, "Mailpit to start", fleet.Converge, func() error {
		_, err := m.get("/readyz")
		return err
	})
	return m
}

func (m mailServer) receiverURL() string {
	return fmt.Sprintf("smtp://alerts:hunter2@%s?from=alerts@shop.test&to=ops@shop.test", m.host.Addr)
}

func (m mailServer) get(path string) (string, error) {
	return m.host.Get("http://" + netip.AddrPortFrom(m.host.Addr, 8025).String() + path)
}

type message struct{ ID, Subject, Text, HTML string }

func (m mailServer) messages(t *testing.T) []message {
	t.Helper()
	var list struct{ Messages []message }
	if err := json.Unmarshal([]byte(story.Try(m.get("/api/v1/messages?limit=1000")).Must(t)), &list); err != nil {
		t.Fatal(err)
	}
	for i, summary := range list.Messages {
		if err := json.Unmarshal([]byte(story.Try(m.get("/api/v1/message/"+summary.ID)).Must(t)), &list.Messages[i]); err != nil {
			t.Fatal(err)
		}
	}
	return list.Messages
}
