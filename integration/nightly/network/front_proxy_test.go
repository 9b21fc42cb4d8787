package network

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// haproxyConfig has one front end for each way to stand in front of the routes. 8443 and 8444 terminate TLS.
const haproxyConfig = `
defaults
  mode http
  timeout connect 10s
  timeout client 1m
  timeout server 1m
  option httpchk GET /.well-known/muster/health
listen headers
  bind :8443 ssl crt PAIR
  option forwardfor
  http-request set-header X-Forwarded-Proto https
  server node NODE:80 check inter 200ms fall 100
listen terminated
  bind :8444 ssl crt PAIR
  server node NODE:80 send-proxy-v2-ssl check inter 200ms fall 100
listen version1
  mode tcp
  bind :8445
  server node NODE:443 send-proxy check check-ssl check-send-proxy verify none inter 200ms fall 100
listen version2
  mode tcp
  bind :8446
  server node NODE:443 send-proxy-v2
`

// frontScenario has two nodes. The tasks run on the manager, and the requests enter through the worker.
type frontScenario struct {
	*fleet.Fleet
	t       *testing.T
	manager *nodes.Node
	entry   *nodes.Node
	dir     string
}

func TestRoutesBehindAProxyAndALogin(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "/usr/sbin/haproxy", "curl")
	login := needs.Cached(t, "oauth2-proxy/bin/oauth2-proxy")
	f := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 2, Clients: 3}), t, 1)
	s := frontScenario{Fleet: f, t: t, manager: f.Nodes[0], entry: f.Nodes[1], dir: t.TempDir()}
	story.LoadSlowServer(t, f)
	f.Load(pack.Nginx("nginx:latest"))
	pair, err := fleet.SelfSigned("shop.test", x509.NewCertPool())
	if err != nil {
		t.Fatal(err)
	}
	s.manager.MustMuster("secret", "create", "tls", s.write("pair.pem", string(pair)))
	s.manager.MustMuster("service", "create", "-q", "--name", "shop", "--constraint", "node.role==manager", "--env", "START_DELAY=0s", "--env", "STOP_DELAY=0s",
		"--health-tcp", "8080", "--health-interval", "1s", "--route", "shop.test,port=8080,tls=tls,allow="+f.Clients[1].Addr.String(),
		"--route", "chat.test,port=8080,tls=off", "slow:latest")
	s.checkHAProxy()
	s.checkLogin(login)

	// A proxy with other options takes over like one of another version.
	ping := story.ProxyScenario{Fleet: f, T: t}.OpenWebSocket(s.entry)
	old, err := s.entry.Process("muster", "proxy")
	if err != nil {
		t.Fatal(err)
	}
	s.entry.Restart("--route-access-log=false")
	f.Eventually("the handover", time.Minute, func() error {
		_, err := os.Stat(filepath.Join(s.entry.StateDir(), "proxy.draining.pid"))
		return err
	})
	time.Sleep(6 * time.Second) // a proxy that is merely stopped would have been killed by now
	ping()
	f.Eventually("the old proxy's exit", time.Minute, func() error {
		if _, err := os.Stat(fmt.Sprint("/proc/", old.PID, "/exe")); err == nil {
			return errors.New("it is running")
		}
		return nil
	})
	s.expect(0, "Accept: */*", "http://chat.test/headers")
}

func (s frontScenario) write(name, content string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// expect waits until curl on a client prints a text. Unless the arguments say otherwise, curl connects to the worker. It
// ends with "status CODE LOCATION".
func (s frontScenario) expect(client int, want string, args ...string) {
	s.t.Helper()
	args = append(args, "-sk", "--max-time", "20", "--connect-to", "::"+s.entry.Addr.String()+":", "-w", "status %{http_code} %{redirect_url}")
	s.Eventually(fmt.Sprint(want, " from curl ", args), time.Minute, func() error {
		out, _ := s.Clients[client].Command(s.t.Context(), "curl", args...).Output() // the output shows a failure
		if !strings.Contains(string(out), want) || strings.Contains(string(out), "forged") {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
}

// checkHAProxy runs HAProxy on the first client. The route allows the second client, and the third claims to be it.
func (s frontScenario) checkHAProxy() {
	s.t.Helper()
	front, allowed := s.Clients[0], s.Clients[1].Addr.String()
	config := strings.NewReplacer("PAIR", filepath.Join(s.dir, "pair.pem"), "NODE", s.entry.Addr.String()).Replace(haproxyConfig)
	s.manager.MustMuster("swarm", "update", "--trusted-proxy", front.Addr.String())
	s.expect(0, "status 200", "--haproxy-protocol", "http://shop.test/.well-known/muster/health")
	ctx, cancel := context.WithCancel(s.t.Context())
	haproxy := front.Command(ctx, "/usr/sbin/haproxy", "-db", "-f", s.write("haproxy.cfg", config))
	if err := haproxy.Start(); err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = haproxy.Wait() }()
	defer cancel()

	const url = "https://shop.test/headers"
	claim := []string{"-H", "X-Forwarded-For: " + allowed, "-H", "X-Real-Ip: " + allowed, "-H", "X-Forwarded-Proto: https"}
	for port := 8443; port <= 8446; port++ {
		through := fmt.Sprint("::", front.Addr, ":", port)
		s.expect(1, "X-Forwarded-For: "+allowed+"\r\nX-Forwarded-Host: shop.test\r\nX-Forwarded-Proto: https\r\nX-Real-Ip: "+allowed+"\r\nstatus 200",
			"--connect-to", through, "-H", "X-Forwarded-For: forged", url)
		s.expect(2, "status 403", append(claim, "--connect-to", through, url)...)
	}
	s.expect(2, "status 403", append(claim, url)...)
	s.expect(1, "status 308", append(claim, "http://shop.test/")...)
	s.expect(1, "status 400", "--haproxy-protocol", "http://shop.test/")
}

// checkLogin protects a route with oauth2-proxy. The port that approves the requests has no route of its own at first.
func (s frontScenario) checkLogin(program string) {
	s.t.Helper()
	s.manager.MustMuster("secret", "create", "users", s.write("users", "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n"))
	s.manager.MustMuster("service", "create", "-q", "--name", "login", "--constraint", "node.role==manager", "--secret", "users",
		"--health-tcp", "4180", "--health-interval", "1s", "--mount", "type=bind,readonly,src="+program+",dst=/login", "--entrypoint", "/login", "nginx:latest",
		"--http-address=:4180", "--provider=github", "--client-id=none", "--client-secret=none", "--email-domain=*", "--reverse-proxy", "--set-xauthrequest",
		"--cookie-secret=0123456789abcdef", "--htpasswd-file=/run/secrets/users")
	s.manager.MustMuster("service", "update", "-q", "--route-add", "shop.test/headers,port=8080,tls=tls,forward-auth=http://login:4180/oauth2/auth,"+
		"auth-headers=X-Auth-Request-User,auth-signin=/oauth2/sign_in", "--route-add", "basic.test,port=8080,tls=off,basic-auth=users", "shop")
	const url, forged = "https://shop.test/headers", "X-Auth-Request-User: forged"
	s.expect(2, "status 302 https://shop.test/oauth2/sign_in?rd=%2Fheaders", "-H", forged, url)

	s.manager.MustMuster("service", "update", "-q", "--route-add", "shop.test/oauth2,port=4180,tls=tls", "login")
	jar := filepath.Join(s.dir, "cookies")
	s.expect(2, "status 302 "+url, "-c", jar, "-d", "username=ann&password=secret", "https://shop.test/oauth2/sign_in?rd=%2Fheaders")
	s.expect(2, "X-Auth-Request-User: ann", "-b", jar, "-H", forged, url)
	s.expect(2, "status 200", "-H", forged, "http://chat.test/headers")
	s.expect(2, "status 401", "http://basic.test/headers")
	s.expect(2, "X-Forwarded-User: ann", "-u", "ann:secret", "http://basic.test/headers")

	s.manager.MustMuster("service", "rm", "login")
	s.expect(2, "status 503", "-b", jar, url)
}
