package stories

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

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// proxyScenario has three services: shop is under load, chat serves WebSockets, and nap scales to zero.
type proxyScenario struct {
	*fleet.Fleet
	t     *testing.T
	roots *x509.CertPool
	// certificates are the files of the first certificate and of its renewal.
	certificates [2]string
}

func TestRoutesDropNothing(t *testing.T) {
	s := proxyScenario{Fleet: fleet.Start(t, 3, 1), t: t, roots: x509.NewCertPool()}
	manager, last := s.Nodes[0], s.Nodes[2]
	s.Load(pack.Nginx("nginx:latest"))
	loadSlowServer(t, s.Fleet)
	s.certificates = [2]string{s.writeCertificate(), s.writeCertificate()}
	s.awaitProxies(0)
	manager.MustMuster("secret", "create", "shop-tls", s.certificates[0])
	manager.MustMuster("service", "create", "-q", "--name", "shop", "--replicas", "3", "--health-http", "80/quiet", "--health-interval", "1s",
		"--update-monitor", "1ms", "--route", "host=shop.test,port=80,tls=shop-tls", "nginx:latest")
	manager.MustMuster("service", "create", "-q", "--name", "chat", "--constraint", "node.role==manager", "--env", "START_DELAY=0s", "--env", "STOP_DELAY=0s",
		"--health-tcp", "8080", "--health-interval", "1s", "--update-monitor", "1ms", "--route", "host=chat.test,port=8080,tls=off", "slow:latest")
	manager.MustMuster("service", "create", "-d", "--name", "nap", "--readiness-tcp", "80", "--route", "host=nap.test,tls=off", "nginx:latest")
	manager.MustMuster("service", "autoscale", "--min", "0", "--max", "1", "--connections", "10", "--interval", "1s", "--down-window", "3s", "nap")
	s.awaitCertificate(0)
	s.checkClients()

	ping := s.openWebSocket(last)
	urls := []string{"https://shop.test:443/quiet"}
	traffic := s.Generate(
		load.Config{URLs: urls, Status: http.StatusOK, Dial: s.dialer(), Pause: 20 * time.Millisecond},
		load.Config{URLs: urls, Status: http.StatusOK, Dial: s.dialer(), Clients: 6, Pause: time.Millisecond})
	manager.MustMuster("service", "update", "-q", "--env-add", "VERSION=2", "--route-add", "host=www.shop.test,port=80,tls=off", "shop")
	manager.MustMuster("node", "update", "--availability", "drain", s.Nodes[1].Name)
	s.AwaitRunning("shop", 3, s.Nodes[1])
	manager.MustMuster("secret", "update", "shop-tls", s.certificates[1])
	s.awaitCertificate(1)
	for _, n := range []*nodes.Node{last, manager} {
		n.Stop()
		n.Start()
		s.AwaitReady(3)
	}
	s.Eventually("enough requests", time.Hour, func() error {
		if n := traffic.Requests(); n < minRequests() {
			return fmt.Errorf("%d so far", n)
		}
		return nil
	})
	traffic.None()
	ping()

	s.checkKilledProxy(last)
	s.checkWake()
	manager.MustMuster("service", "rm", "shop", "chat", "nap")
	s.awaitProxies(0)
}

// writeCertificate returns the path of a new certificate and key for shop.test.
func (s proxyScenario) writeCertificate() string {
	s.t.Helper()
	pair, err := fleet.SelfSigned("shop.test", s.roots)
	path := filepath.Join(s.t.TempDir(), "shop.pem")
	if err := errors.Join(err, os.WriteFile(path, pair, 0o600)); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s proxyScenario) dialer() fleet.Dialer {
	return fleet.RoundRobin(&s.Clients[0].Namespace, s.Nodes...).TLS(s.roots)
}

// client returns an HTTP client that enters through a node, and opens a connection for each request.
func (s proxyScenario) client(from *nodes.Namespace, through *nodes.Node) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: fleet.RoundRobin(from, through), DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: s.roots, MinVersion: tls.VersionTLS13},
	}}
}

// get returns the response's TLS state, or an error unless the status is 200.
func (s proxyScenario) get(from *nodes.Namespace, through *nodes.Node, url string) (*tls.ConnectionState, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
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

func (s proxyScenario) awaitProxies(want int) {
	s.t.Helper()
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

// awaitCertificate waits until every node redirects to HTTPS and presents the certificate with index i.
func (s proxyScenario) awaitCertificate(i int) {
	s.t.Helper()
	pair, _ := os.ReadFile(s.certificates[i])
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

// checkClients checks that a task can use a route through any node, that the client's address is logged, and that the
// proxy is unprivileged.
func (s proxyScenario) checkClients() {
	s.t.Helper()
	manager := s.Nodes[0]
	task := nodes.NamespaceOfTask(manager, s.Running(manager, "chat")[0].ID)
	for _, n := range s.Nodes {
		if _, err := s.get(task, n, "https://shop.test/quiet"); err != nil {
			s.t.Errorf("from a task: %v", err)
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
		s.t.Fatal(err)
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
	if !strings.Contains(string(status), "Uid:\t65534\t65534\t65534") || !strings.Contains(string(status), "CapPrm:\t0000000000000000") {
		s.t.Errorf("the proxy is privileged:\n%s", status)
	}
}

// openWebSocket connects to chat through a node. The returned function checks that the connection still works.
func (s proxyScenario) openWebSocket(through *nodes.Node) (ping func()) {
	s.t.Helper()
	client := &http.Client{Transport: &http.Transport{DialContext: fleet.RoundRobin(&s.Clients[0].Namespace, through)}}
	c, _, err := websocket.Dial(s.t.Context(), "ws://chat.test/echo", &websocket.DialOptions{HTTPClient: client}) //nolint:bodyclose // the library closes it
	if err != nil {
		s.t.Fatal(err)
	}
	return func() {
		s.t.Helper()
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		err := c.Write(ctx, websocket.MessageText, []byte("ping"))
		if _, got, failed := c.Read(ctx); err != nil || failed != nil || string(got) != "ping" {
			s.t.Errorf("the WebSocket returned %q: %v", got, errors.Join(err, failed))
		}
		_ = c.CloseNow()
	}
}

// checkKilledProxy checks that a node restarts its proxy while there is no manager.
func (s proxyScenario) checkKilledProxy(n *nodes.Node) {
	s.t.Helper()
	s.Nodes[0].Stop()
	p, err := n.Process("muster", "proxy")
	if err != nil {
		s.t.Fatal(err)
	}
	process, err := os.FindProcess(p.PID)
	if err := errors.Join(err, process.Kill()); err != nil {
		s.t.Fatal(err)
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

// checkWake checks that a single request starts a service that was scaled to zero, and gets its response.
func (s proxyScenario) checkWake() {
	s.t.Helper()
	s.AwaitRunning("nap", 0)
	if _, err := s.get(&s.Clients[0].Namespace, s.Nodes[2], "http://nap.test/"); err != nil {
		s.t.Errorf("at zero replicas: %v", err)
	}
}
