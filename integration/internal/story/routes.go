package story

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// ProxyScenario has three services: shop is under load, chat serves WebSockets, and nap scales to zero.
type ProxyScenario struct {
	*fleet.Fleet
	T     *testing.T
	Roots *x509.CertPool
	// Certificates are the files of the first certificate and of its renewal.
	Certificates [2]string
}

// WriteCertificate returns the path of a new certificate and key for shop.test.
func (s ProxyScenario) WriteCertificate() string {
	s.T.Helper()
	pair, err := fleet.SelfSigned("shop.test", s.Roots)
	path := filepath.Join(s.T.TempDir(), "shop.pem")
	if err := errors.Join(err, os.WriteFile(path, pair, 0o600)); err != nil {
		s.T.Fatal(err)
	}
	return path
}

// Dialer returns a TLS dialer from the first client, which enters through each node in turn.
func (s ProxyScenario) Dialer() fleet.Dialer {
	return fleet.RoundRobin(&s.Clients[0].Namespace, s.Nodes...).TLS(s.Roots)
}

// client returns an HTTP client that enters through a node, and opens a connection for each request.
func (s ProxyScenario) client(from *nodes.Namespace, through *nodes.Node) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: fleet.RoundRobin(from, through), DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: s.Roots, MinVersion: tls.VersionTLS13},
	}}
}

// get returns the response's TLS state, or an error unless the status is 200.
func (s ProxyScenario) get(from *nodes.Namespace, through *nodes.Node, url string) (*tls.ConnectionState, error) {
	ctx, cancel := context.WithTimeout(s.T.Context(), time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := s.client(from, through).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
		return nil, errors.Join(err, fmt.Errorf("%s through %s: %s: %s", url, through.Name, response.Status, body))
	}
	return response.TLS, nil
}

// AwaitProxies waits until the number of running proxies is want.
func (s ProxyScenario) AwaitProxies(want int) {
	s.T.Helper()
	s.Eventually(fmt.Sprint(want, " proxies"), time.Minute, func() error {
		running := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *nodes.Node) bool {
			_, err := n.Process("muster", "proxy")
			return err != nil
		})
		if len(running) != want {
			return fmt.Errorf("%d are running", len(running))
		}
		return nil
	})
}

// AwaitCertificate waits until every node redirects to HTTPS and presents the certificate with index i.
func (s ProxyScenario) AwaitCertificate(i int) {
	s.T.Helper()
	pair, _ := os.ReadFile(s.Certificates[i])
	want, _ := pem.Decode(pair)
	for _, n := range s.Nodes {
		s.Eventually("the certificate on "+n.Name, time.Minute, func() error {
			state, err := s.get(&s.Clients[0].Namespace, n, "http://shop.test/quiet")
			if err == nil && (state == nil || !slices.Equal(state.PeerCertificates[0].Raw, want.Bytes)) {
				return errors.New("it has another certificate")
			}
			return err
		})
	}
}

// CheckClients checks that a task can use a route through any node, that the client's address is logged, and that the
// proxy is unprivileged.
func (s ProxyScenario) CheckClients() {
	s.T.Helper()
	manager := s.Nodes[0]
	task := nodes.NamespaceOfTask(manager, s.Running(manager, "chat")[0].ID)
	for _, n := range s.Nodes {
		if _, err := s.get(task, n, "https://shop.test/quiet"); err != nil {
			s.T.Errorf("from a task: %v", err)
		}
	}
	s.Eventually("the access log", time.Minute, func() error {
		log, err := os.ReadFile(filepath.Join(manager.StateDir(), "proxy.log"))
		if want := fmt.Sprintf(`"client":"%s"`, s.Clients[0].Addr); err == nil && !strings.Contains(string(log), want) {
			return fmt.Errorf("no %s in %s", want, log)
		}
		return err
	})
	p, err := manager.Process("muster", "proxy")
	if err != nil {
		s.T.Fatal(err)
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
	if !strings.Contains(string(status), "Uid:\t65534\t65534\t65534") || !strings.Contains(string(status), "CapPrm:\t0000000000000000") {
		s.T.Errorf("the proxy is privileged:\n%s", status)
	}
}

// OpenWebSocket connects to chat through a node. The returned function checks that the connection still works.
func (s ProxyScenario) OpenWebSocket(through *nodes.Node) (ping func()) {
	s.T.Helper()
	client := &http.Client{Transport: &http.Transport{DialContext: fleet.RoundRobin(&s.Clients[0].Namespace, through)}}
	c, _, err := websocket.Dial(s.T.Context(), "ws://chat.test/echo", &websocket.DialOptions{HTTPClient: client}) //nolint:bodyclose // the library closes it
	if err != nil {
		s.T.Fatal(err)
	}
	return func() {
		s.T.Helper()
		ctx, cancel := context.WithTimeout(s.T.Context(), time.Minute)
		defer cancel()
		err := c.Write(ctx, websocket.MessageText, []byte("ping"))
		if _, got, failed := c.Read(ctx); err != nil || failed != nil || string(got) != "ping" {
			s.T.Errorf("the WebSocket returned %q: %v", got, errors.Join(err, failed))
		}
		_ = c.CloseNow()
	}
}

// CheckKilledProxy checks that a node restarts its proxy while there is no manager.
func (s ProxyScenario) CheckKilledProxy(n *nodes.Node) {
	s.T.Helper()
	s.Nodes[0].Stop()
	p, err := n.Process("muster", "proxy")
	if err != nil {
		s.T.Fatal(err)
	}
	process, err := os.FindProcess(p.PID)
	if err := errors.Join(err, process.Kill()); err != nil {
		s.T.Fatal(err)
	}
	s.Eventually("a new proxy", time.Minute, func() error {
		if now, err := n.Process("muster", "proxy"); err != nil || now.PID == p.PID {
			return errors.Join(err, errors.New("it has not started"))
		}
		_, err := s.get(&s.Clients[0].Namespace, n, "https://shop.test/quiet")
		return err
	})
	s.Nodes[0].Start()
	s.AwaitReady(3)
}

// CheckWake checks that a single request starts a service that was scaled to zero, and gets its response.
func (s ProxyScenario) CheckWake() {
	s.T.Helper()
	s.AwaitRunning("nap", 0)
	if _, err := s.get(&s.Clients[0].Namespace, s.Nodes[2], "http://nap.test/"); err != nil {
		s.T.Errorf("at zero replicas: %v", err)
	}
}
