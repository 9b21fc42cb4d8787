package rollouts

import (
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor/executortest"
)

const afterAPI = "depends_on: [api]"

// withMovedPort returns the file of a stack whose API listens on port 8080, and whose proxy forwards to the given port.
func withMovedPort(l layers, upstreamPort string) string {
	l.api.image, l.api.env = "api:2", "LISTEN_8080=0s"
	return strings.NewReplacer("LISTEN_80=0s", "LISTEN_80=never, LISTEN_8081=never", "shop_api:80", "shop_api:"+upstreamPort).Replace(l.file())
}

// withRenamedPaths returns the file of a stack whose API has the prefix /v2, and whose proxy adds the given prefix.
func withRenamedPaths(l layers, upstreamPrefix string) string {
	l.api.image, l.api.env, l.front.env = "api:2", "PREFIX=/v2", "UPSTREAM_PREFIX="+upstreamPrefix
	return l.file()
}

// TestQuietSiteDoesNotHideABadVersion has too few earlier requests to fail a version that gets only a part of the traffic.
func TestQuietSiteDoesNotHideABadVersion(t *testing.T) {
	startFirst := strings.NewReplacer("update_config: {", "update_config: {order: start-first, ")
	first := layers{front: part{extra: afterAPI}}
	withVisitedStack(t, startFirst.Replace(first.file()), func(s visitedStack) {
		defer s.visit(time.Second)()
		next := layers{front: part{image: "front:2", extra: afterAPI}, api: badAPI}
		s.expectText(s.deploy(exitRolledBack, startFirst.Replace(next.file())), "with the new version of shop_api")
		s.expectImages("shop_api", "api:1", "api:1")
		s.expectImages("shop_front", "front:1")
	})
}

func TestProxyAndAPIChangeTogether(t *testing.T) {
	withAPI := func(replicas int, order string) layers {
		return layers{front: part{extra: order}, api: part{replicas: replicas, env: "LISTEN_8080=never"}}
	}
	ordered, single, unordered, many := withAPI(2, afterAPI), withAPI(1, afterAPI), withAPI(2, ""), withAPI(8, "")
	for name, tt := range map[string]struct {
		first layers
		next  string
		// failed is the highest number of failed requests, at ten requests a second.
		failed int64
	}{
		"port":                   {ordered, withMovedPort(ordered, "8080"), 140},
		"port of one replica":    {single, withMovedPort(single, "8080"), 110},
		"port without an order":  {unordered, withMovedPort(unordered, "8080"), 75},
		"port of eight replicas": {many, withMovedPort(many, "8080"), 380},
		"paths":                  {ordered, withRenamedPaths(ordered, "/v2"), 100},
		"paths of one replica":   {single, withRenamedPaths(single, "/v2"), 70},
		"paths without an order": {unordered, withRenamedPaths(unordered, "/v2"), 50},
	} {
		t.Run(name, func(t *testing.T) {
			withLayers(t, tt.first, func(s visitedStack) {
				s.deploy(0, tt.next)
				s.expectFailed(tt.failed)
			})
		})
	}
}

// TestProxyThatMissesTheNewAPIFails covers a proxy whose outgoing version already fails, because the API has changed.
func TestProxyThatMissesTheNewAPIFails(t *testing.T) {
	ordered := layers{front: part{extra: afterAPI, onFailure: "pause"}}
	for name, next := range map[string]string{"port": withMovedPort(ordered, "8081"), "paths": withRenamedPaths(ordered, "/v3")} {
		t.Run(name, func(t *testing.T) {
			withVisitedStack(t, ordered.file(), func(s visitedStack) {
				defer s.visit(8 * time.Millisecond)() // the proxy overwrites its responses from before the deploy
				s.deploy(exitPaused, next)
				s.expectState("shop_api", scenario.Completed)
			})
		})
	}
}

func TestProxyWithDataIsNotRolledBackForTheAPI(t *testing.T) {
	const uploads = `volumes: ["/uploads"]`
	withLayers(t, layers{front: part{extra: uploads}, api: part{replicas: 1}}, func(s visitedStack) {
		next := layers{front: part{image: "front:2", extra: uploads}, api: part{image: "api:2", env: serverError, replicas: 1, onFailure: "pause"}}
		s.deploy(exitPaused, next.file())
		s.expectState("shop_api", scenario.Paused)
		s.expectImages("shop_front", "front:2")
	})
}

// TestSlowNeighborDoesNotHideABadVersion has an outgoing version that fails on the new schema, and an unrelated, longer rollout.
func TestSlowNeighborDoesNotHideABadVersion(t *testing.T) {
	file := func(tag, env string) string {
		return layers{api: part{image: "api:" + tag, env: env}, migration: "job:" + tag}.file() +
			"  admin: {image: 'admin:" + tag + "', deploy: {replicas: 6}, x-muster: {routes: ['host=admin.test,tls=off,port=80']}}\n"
	}
	withVisitedStack(t, "services: {other: {image: other}}", func(s visitedStack) {
		s.Script("job:1", executortest.Behaviour{ExitAfter: time.Second})
		s.Script("job:2", executortest.Behaviour{ExitAfter: time.Second})
		s.deploy(0, file("1", "REQUIRES=shop_migrate"))
		defer s.visit(100 * time.Millisecond)()
		s.deploy(exitRolledBack, file("2", serverError))
		s.expectImages("shop_api", "api:1", "api:1")
	})
}
