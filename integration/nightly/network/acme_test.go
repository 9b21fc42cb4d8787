package network

import (
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/pebble"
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
	ca := pebble.Start(t, f, program, 30*time.Second, map[string]netip.Addr{"flag.test.": survivor.Addr, "ingress.test.": other.Addr, "compose.test.": f.Clients[1].Addr})
	pebble.RelayTCP(t, &f.Clients[1].Namespace, ":443", netip.AddrPortFrom(other.Addr, 443).String(), func() {})
	survivor.MustMuster("swarm", "update", "--acme-directory", "https://"+ca.Host.Addr.String()+":14001/dir", "--acme-ca", ca.Path("server.pem"), "--acme-email", "admin@example.org")
	survivor.MustMuster("service", "create", "-q", "--name", "web", "--constraint", "node.hostname=="+other.Name, "--update-monitor", "1ms", "nginx:latest")

	survivor.MustMuster("service", "update", "-d", "--route-add", "host=flag.test,port=80", "web")
	f.Eventually("the validation", time.Minute, func() error {
		if !ca.Validating.Load() {
			return errors.New(survivor.MustMuster("route", "ls", "--format", "{{.Message}}"))
		}
		return nil
	})
	leader.Kill()
	close(ca.Resume)
	first := ca.Await(t, "flag.test", nil, survivor, other)
	log, _ := os.ReadFile(ca.Path("log"))
	if before, _, _ := strings.Cut(string(log), "Issued certificate"); strings.Count(before, "Added order") != 1 {
		t.Errorf("the new leader did not resume the order:\n%s", log)
	}

	if err := os.WriteFile(ca.Path("stack.yaml"), []byte(acmeStack), 0o600); err != nil {
		t.Fatal(err)
	}
	survivor.MustMuster("stack", "deploy", "-d", "-c", ca.Path("stack.yaml"), "site")
	kubectl.New(t, survivor).Apply(acmeIngress)
	leader.Start()
	ca.Await(t, "flag.test", first, f.Nodes...)
	ca.Await(t, "ingress.test", nil, f.Nodes...)
	ca.Await(t, "compose.test", nil, f.Nodes...)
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
