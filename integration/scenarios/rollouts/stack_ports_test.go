package rollouts

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/worker/executor/executortest"
)

// routedWeb returns a stack with two routed replicas. The listeners are variables; see [cluster.Container.Listens].
func routedWeb(image, listeners string, routePort int, update string) string {
	return fmt.Sprintf(`services:
  web:
    image: %s
    environment: [%s]
    deploy: {replicas: 2, update_config: {%s}}
    x-muster: {routes: ["host=shop.test,tls=off,port=%d"], update_config: {progress_deadline: 1m}}`, image, listeners, update, routePort)
}

const (
	only80   = "LISTEN_80=0s, LISTEN_8080=never"
	only8080 = "LISTEN_80=never, LISTEN_8080=0s"
)

func TestRouteMovesWithItsTasks(t *testing.T) {
	for _, order := range []string{"order: stop-first", "order: start-first"} {
		t.Run(order, func(t *testing.T) {
			withVisitedStack(t, routedWeb("v1", only80, 80, order), func(s visitedStack) {
				defer s.visit(100 * time.Millisecond)()
				s.deploy(0, routedWeb("v2", only8080, 8080, order))
				s.expectImages("shop_web", "v2", "v2")
				s.run(0, "", "stack rollback shop")
				s.expectImages("shop_web", "v1", "v1")
				s.expectFailed(0)
			})
		})
	}
}

func TestRouteMovesBeforeAnUpgradeIsFinalized(t *testing.T) {
	withVisitedStack(t, "services: {other: {image: other}}", func(s visitedStack) {
		s.StopGracefully(s.Nodes["m1"])
		cluster.FoundedWithFormat(s.Nodes["m1"], format.Sixth)
		s.Restart(s.Nodes["m1"])
		time.Sleep(time.Minute)
		s.deploy(0, routedWeb("v1", only80, 80, ""))
		defer s.visit(100 * time.Millisecond)()
		s.deploy(0, routedWeb("v2", only8080, 8080, ""))
		s.expectFailed(0)
	})
}

func TestOldTasksKeepTheirPortIfTheMoveFails(t *testing.T) {
	for name, tt := range map[string]struct {
		image, listeners, update string
		status                   int
	}{
		"crash":                {"crash", only8080, "order: start-first", exitPaused},
		"crash with rollback":  {"crash", only8080, "failure_action: rollback", exitRolledBack},
		"listener that stayed": {"v2", only80, "order: stop-first", exitPaused},
	} {
		t.Run(name, func(t *testing.T) {
			withVisitedStack(t, routedWeb("v1", only80, 80, tt.update), func(s visitedStack) {
				s.Script("crash", executortest.Behaviour{ExitAtOnce: true})
				defer s.visit(100 * time.Millisecond)()
				s.deploy(tt.status, routedWeb(tt.image, tt.listeners, 8080, tt.update))
				time.Sleep(10 * time.Second)
				s.expectFailed(0)
			})
		})
	}
}

// TestCorrectedRouteAppliesImmediately covers a route whose port was wrong, with and without new tasks.
func TestCorrectedRouteAppliesImmediately(t *testing.T) {
	for _, image := range []string{"v1", "slow"} {
		withVisitedStack(t, routedWeb("v1", only80, 8080, "order: start-first"), func(s visitedStack) {
			s.Script("slow", scenario.SlowImage())
			s.run(0, routedWeb(image, only80, 80, "order: start-first"), "stack deploy --detach -c - shop")
			if status := cluster.Request(s.Nodes["m1"], "shop.test", 0); status != http.StatusOK {
				s.T().Errorf("with the image %s, a request got the status %d", image, status)
			}
		})
	}
}

func TestClosedRoutedPortFailsWithoutClients(t *testing.T) {
	file := func(image, listeners string) string {
		return routedWeb(image, listeners, 80, "") + "\n    ports: [\"9100:9100\"]"
	}
	withVisitedStack(t, file("v1", only80), func(s visitedStack) {
		s.expectText(s.deploy(exitPaused, file("v2", closedPort)), "but not on 80/tcp")
		s.expectImages("shop_web", "v1", "v2")
	})
}

// TestPortCheckWithoutRouteOrPublishedPort covers services that are reached only by name.
func TestPortCheckWithoutRouteOrPublishedPort(t *testing.T) {
	const (
		file = `services:
  api:
    image: %s
    environment: [%s]
    deploy: {replicas: 2}
    x-muster: {update_config: {progress_deadline: 1m}}
    %s`
		check = "healthcheck: {test: [CMD, 'true'], interval: 1s}"
	)
	for name, tt := range map[string]struct {
		exposed       []uint16
		before, after string
		extra         string
		status        int
	}{
		"closed exposed port":        {[]uint16{80}, only80, closedPort, "", exitPaused},
		"closed port despite health": {[]uint16{80}, only80, closedPort, check, exitPaused},
		"closed port without EXPOSE": {nil, only80, closedPort, "", exitPaused},
		"moved exposed port":         {[]uint16{80}, only80, only8080, "", 0},
		"moved port without EXPOSE":  {nil, only80, only8080, check, 0},
		"slower start":               {nil, only80, "LISTEN_80=40s", "", 0},
		"one port of two":            {[]uint16{80, 8080}, "LISTEN_80=0s, LISTEN_8080=0s", only80, "", 0},
		"worker":                     {[]uint16{80}, closedPort, closedPort, "", 0},
		"random port":                {nil, "LISTEN_40001=0s", "LISTEN_40001=never", "", 0},
		"port that opens on demand":  {nil, "LISTEN_80=50s", closedPort, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			withVisitedStack(t, "services: {other: {image: other}}", func(s visitedStack) {
				s.Script("v1", executortest.Behaviour{Exposed: tt.exposed})
				s.Script("v2", executortest.Behaviour{Exposed: tt.exposed})
				s.deploy(0, fmt.Sprintf(file, "v1", tt.before, tt.extra))
				time.Sleep(80 * time.Second)
				out := s.deploy(tt.status, fmt.Sprintf(file, "v2", tt.after, tt.extra))
				if tt.status != 0 {
					s.expectText(out, "shop_api", "does not listen on 80/tcp")
					s.expectImages("shop_api", "v1", "v2")
				}
			})
		})
	}
}

// TestOnlyReplicaServesWhileAPortIsClosed checks that a closed port keeps neither the open one from serving, nor the
// rollout from noticing that it opens late.
func TestOnlyReplicaServesWhileAPortIsClosed(t *testing.T) {
	const file = `services:
  web:
    image: %s
    environment: [LISTEN_5005=%s]
    ports: ["5005:5005"]
    x-muster: {routes: ["host=shop.test,tls=off,port=80"]}`
	for debugger, least := range map[string]time.Duration{"never": 10 * time.Second, "8s": 13 * time.Second} {
		withVisitedStack(t, fmt.Sprintf(file, "v1", "0s"), func(s visitedStack) {
			defer s.visit(200 * time.Millisecond)()
			start := time.Now()
			s.deploy(0, fmt.Sprintf(file, "v2", debugger))
			if took := time.Since(start); took < least {
				s.T().Errorf("with LISTEN_5005=%s, the deploy ended after %s", debugger, took)
			}
			s.expectFailed(5)
		})
	}
}
