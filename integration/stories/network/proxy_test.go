package network

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

func TestRoutesDropNothing(t *testing.T) {
	s := story.ProxyScenario{Fleet: fleet.Start(t, 3, 1), T: t, Roots: x509.NewCertPool()}
	manager, last := s.Nodes[0], s.Nodes[2]
	s.Load(pack.Nginx("nginx:latest"))
	story.LoadSlowServer(t, s.Fleet)
	s.Certificates = [2]string{s.WriteCertificate(), s.WriteCertificate()}
	s.AwaitProxies(0)
	manager.MustMuster("secret", "create", "shop-tls", s.Certificates[0])
	manager.MustMuster("service", "create", "-q", "--name", "shop", "--replicas", "3", "--health-http", "80/quiet", "--health-interval", "1s",
		"--update-monitor", "1ms", "--route", "host=shop.test,port=80,tls=shop-tls", "nginx:latest")
	manager.MustMuster("service", "create", "-q", "--name", "chat", "--constraint", "node.role==manager", "--env", "START_DELAY=0s", "--env", "STOP_DELAY=0s",
		"--health-tcp", "8080", "--health-interval", "1s", "--update-monitor", "1ms", "--route", "host=chat.test,port=8080,tls=off", "slow:latest")
	manager.MustMuster("service", "create", "-d", "--name", "nap", "--readiness-tcp", "80", "--route", "host=nap.test,tls=off", "nginx:latest")
	manager.MustMuster("service", "autoscale", "--min", "0", "--max", "1", "--connections", "10", "--interval", "1s", "--down-window", "3s", "nap")
	s.AwaitCertificate(0)
	s.CheckClients()

	ping := s.OpenWebSocket(last)
	urls := []string{"https://shop.test:443/quiet"}
	traffic := s.Generate(
		load.Config{URLs: urls, Status: http.StatusOK, Dial: s.Dialer(), Pause: 20 * time.Millisecond},
		load.Config{URLs: urls, Status: http.StatusOK, Dial: s.Dialer(), Clients: 6, Pause: time.Millisecond})
	manager.MustMuster("service", "update", "-q", "--env-add", "VERSION=2", "--route-add", "host=www.shop.test,port=80,tls=off", "shop")
	manager.MustMuster("node", "update", "--availability", "drain", s.Nodes[1].Name)
	s.AwaitRunning("shop", 3, s.Nodes[1])
	manager.MustMuster("secret", "update", "shop-tls", s.Certificates[1])
	s.AwaitCertificate(1)
	for _, n := range []*nodes.Node{last, manager} {
		n.Stop()
		n.Start()
		s.AwaitReady(3)
	}
	s.Eventually("enough requests", time.Hour, func() error {
		if n := traffic.Requests(); n < story.MinRequests() {
			return fmt.Errorf("%d so far", n)
		}
		return nil
	})
	traffic.None()
	ping()

	s.CheckKilledProxy(last)
	s.CheckWake()
	manager.MustMuster("service", "rm", "shop", "chat", "nap")
	s.AwaitProxies(0)
}
