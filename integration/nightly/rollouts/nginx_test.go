package rollouts

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// nginxStack is the stack shop on real nodes, with a visitor of its route.
type nginxStack struct {
	*fleet.Fleet
	t *testing.T
}

func startNginxStack(t *testing.T, file string) nginxStack {
	t.Helper()
	s := nginxStack{fleet.Start(t, 1, 1), t}
	s.Load(pack.Nginx("nginx:latest"), s.Nodes...)
	s.deploy(0, file)
	s.Eventually("the route to serve", fleet.Converge, func() error {
		if result := s.visitDuring(func(func()) {}); result.Failures > 0 {
			return fmt.Errorf("got %s", result)
		}
		return nil
	})
	return s
}

// deploy deploys a Compose file with the given exit status, and returns the output.
func (s nginxStack) deploy(status int, file string) string {
	s.t.Helper()
	cmd := s.Nodes[0].MusterCommand(s.t.Context(), "stack", "deploy", "-c", "-", "shop")
	cmd.Stdin = strings.NewReader(file)
	result := story.Try(s.Nodes[0].Run(cmd)).Must(s.t)
	out := result.Stdout + result.Stderr
	if result.Exit != status {
		s.t.Fatalf("the deploy exited with %d, want %d:\n%s", result.Exit, status, out)
	}
	s.t.Log(out)
	return out
}

// visitDuring sends ten requests a second, from 30 requests before f until it returns. f can wait for 30 more.
func (s nginxStack) visitDuring(f func(awaitVisits func())) load.Result {
	dial := fleet.RoundRobin(&s.Clients[0].Namespace, s.Nodes...)
	visitors := load.Start(load.Config{URLs: []string{"http://shop.test:80/"}, Dial: dial, Interval: 100 * time.Millisecond, Status: http.StatusOK})
	defer visitors.Stop()
	awaitVisits := func() {
		want := visitors.Requests() + 30
		nodes.Eventually(s.t, "more requests", fleet.Converge, func() error {
			if got := visitors.Requests(); got < want {
				return fmt.Errorf("%d of %d were sent", got, want)
			}
			return nil
		})
	}
	awaitVisits()
	f(awaitVisits)
	return visitors.Stop()
}

// nginxConfig returns a Compose config with one server block.
func nginxConfig(listen, location string) string {
	return fmt.Sprintf(`{content: "pid /run/nginx.pid; events {} http { access_log off; server { listen %s; location / { %s; } } }"}`, listen, location)
}

func TestBadAPIBehindNginx(t *testing.T) {
	t.Parallel()
	const file = `
configs: {front: %s, api: %s}
services:
  front:
    image: nginx
    depends_on: [api]
    configs: [{source: front, target: /etc/nginx/nginx.conf}]
    x-muster: {routes: ["host=shop.test,tls=off,port=80"]}
  api:
    image: nginx
    configs: [{source: api, target: /etc/nginx/nginx.conf}]
    deploy: {replicas: 2, update_config: {failure_action: rollback}}
    x-muster: {update_config: {progress_deadline: 40s}}`
	release := func(listen, location string) string {
		return fmt.Sprintf(file, nginxConfig("80", "proxy_pass http://api"), nginxConfig(listen, location))
	}
	s := startNginxStack(t, release("80", "return 200 1"))
	for _, tt := range []struct {
		name, file, report string
		status             int
		maxFailures        uint64
	}{
		{"listens on localhost", release("127.0.0.1:80", "return 200 2"), "does not listen on 80/tcp", 3, 0},
		{"responds with 500", release("80", "return 500"), "with the new version of shop_api", 3, 60},
		{"works", release("80", "return 200 3"), "shop_api: traffic: passed", 0, 0},
	} {
		result := s.visitDuring(func(func()) {
			if out := s.deploy(tt.status, tt.file); !strings.Contains(out, tt.report) {
				t.Errorf("%s: the output lacks %q", tt.name, tt.report)
			}
		})
		if t.Logf("%s: %s", tt.name, result); result.Failures > tt.maxFailures {
			t.Errorf("%s: more than %d requests failed", tt.name, tt.maxFailures)
		}
	}
}

func TestRouteMovesToAnotherPortOfNginx(t *testing.T) {
	t.Parallel()
	const file = `
configs: {web: %s}
services:
  web:
    image: nginx
    configs: [{source: web, target: /etc/nginx/nginx.conf}]
    deploy: {replicas: 2, update_config: {order: %s}}
    x-muster: {routes: ["host=shop.test,tls=off,port=%s"]}`
	release := func(port, location, order string) string {
		return fmt.Sprintf(file, nginxConfig(port, location), order, port)
	}
	s := startNginxStack(t, release("80", "return 200 1", "stop-first"))
	result := s.visitDuring(func(awaitVisits func()) {
		s.deploy(0, release("8080", "return 200 2", "stop-first"))
		s.deploy(0, release("8081", "return 200 3", "start-first"))
		s.deploy(4, release("8082", "unknown_directive", "start-first"))
		awaitVisits()
		s.Nodes[0].MustMuster("stack", "rollback", "shop")
	})
	if result.Failures > 0 {
		t.Errorf("got %s", result)
	}
}
