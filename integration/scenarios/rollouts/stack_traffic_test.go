package rollouts

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

// part is a service of a layered stack. Its zero value runs version 1.
type part struct {
	image, env, onFailure, extra string
	replicas                     int
	// node restricts the tasks to the node with that hostname.
	node    string
	monitor time.Duration
}

// deploy returns the value of the service's key "deploy".
func (p part) deploy(defaultReplicas int) string {
	update, placement := "failure_action: "+cmp.Or(p.onFailure, "rollback"), ""
	if p.monitor != 0 {
		update += ", monitor: " + p.monitor.String()
	}
	if p.node != "" {
		placement = ", placement: {constraints: [node.hostname==" + p.node + "]}"
	}
	return fmt.Sprintf("{replicas: %d, update_config: {%s}%s}", cmp.Or(p.replicas, defaultReplicas), update, placement)
}

// layers is a stack in which the routed front forwards to api, and api to db. The worker has no listener.
type layers struct {
	front, api, db, worker part
	// migration is the image of a job that api depends on and requires. It is omitted if empty.
	migration string
}

func (l layers) file() string {
	var file strings.Builder
	add := func(name string, p part, replicas int, env, extra string) {
		fmt.Fprintf(&file, "  %s:\n    image: %s\n    environment: [%s, %s]\n", name, cmp.Or(p.image, name+":1"), env, cmp.Or(p.env, "A=1"))
		fmt.Fprintf(&file, "    deploy: %s\n", p.deploy(replicas))
		fmt.Fprintf(&file, "    %s\n    %s\n", extra, p.extra)
	}
	file.WriteString("volumes: {data: {}}\nservices:\n")
	add("front", l.front, 1, "UPSTREAM=shop_api:80", `x-muster: {routes: ["host=shop.test,tls=off,port=80"]}`)
	dependency := ""
	if l.migration != "" {
		dependency = "depends_on: {migrate: {condition: service_completed_successfully}}"
		fmt.Fprintf(&file, "  migrate: {image: %s, restart: 'no', deploy: {mode: replicated-job}}\n", l.migration)
	}
	add("api", l.api, 2, "LISTEN_80=0s, UPSTREAM=shop_db:5432", dependency)
	add("db", l.db, 1, "LISTEN_5432=0s", `volumes: ["data:/data"]`)
	add("worker", l.worker, 1, "B=1", "")
	return file.String()
}

// withLayers deploys a stack, and calls f while a visitor sends ten requests a second.
func withLayers(t *testing.T, first layers, f func(s visitedStack)) {
	t.Helper()
	withVisitedStack(t, first.file(), func(s visitedStack) {
		defer s.visit(100 * time.Millisecond)()
		f(s)
	})
}

func (s visitedStack) expectState(service string, want clusterpb.UpdateStatus_State) {
	s.T().Helper()
	if u := s.Service(service).GetUpdate(); u.GetState() != want {
		s.T().Errorf("the rollout of %s is %s, want %s: %s", service, u.GetState(), want, u.GetMessage())
	}
}

var badAPI = part{image: "api:2", env: serverError}

func TestBadVersionBehindAProxyIsRolledBack(t *testing.T) {
	for name, replicas := range map[string]int{"two replicas": 2, "one replica": 1} {
		t.Run(name, func(t *testing.T) {
			withLayers(t, layers{api: part{replicas: replicas}}, func(s visitedStack) {
				out := s.deploy(exitRolledBack, layers{api: part{image: "api:2", env: serverError, replicas: replicas}}.file())
				s.expectText(out, "with the new version of shop_api", "requests to shop.test failed")
				s.expectImages("shop_api", []string{"api:1", "api:1"}[:replicas]...)
				if replicas > 1 {
					s.expectFailed(40)
				}
			})
		})
	}
}

func TestBadVersionBehindAProxyIsPausedAndNamed(t *testing.T) {
	withLayers(t, layers{}, func(s visitedStack) {
		s.deploy(exitPaused, layers{api: part{image: "api:2", env: serverError, onFailure: "pause"}}.file())
		s.expectImages("shop_api", "api:1", "api:2")
		time.Sleep(time.Minute)
		s.expectFailed(40)
		s.expectText(s.Nodes["m1"].Muster(s.ctx, "stack", "why", "shop").Out, "with the new version of shop_api", "rollback")
		s.expectText(s.Nodes["m1"].Muster(s.ctx, "findings", "--format", "json").Out, "with the new version of shop_api", "rollback")

		s.run(exitPaused, "", "service resume shop_api")
		s.expectImages("shop_api", "api:1", "api:2")
		s.deploy(0, layers{api: part{image: "api:3"}}.file())
	})
}

// TestFailingRouteNamesTheChangedService covers errors that the traffic check has not seen.
func TestFailingRouteNamesTheChangedService(t *testing.T) {
	withVisitedStack(t, layers{}.file(), func(s visitedStack) {
		s.deploy(0, layers{api: badAPI}.file())
		failed := &routestatspb.Outcomes{Failed: 50}
		s.Nodes["m1"].RouteTraffic.Store(&[]*routestatspb.RouteTraffic{{Host: "shop.test", Path: "/", OwnerId: s.Service("shop_front").GetId(), Recent: failed, Latest: failed}})
		time.Sleep(time.Minute)
		for _, line := range []string{"findings --format json", "stack why shop"} {
			out := s.Nodes["m1"].Muster(s.ctx, strings.Fields(line)...).Out
			s.expectText(out, "the deploy of revision 2 of stack shop changed shop_api", "muster stack rollback shop")
		}
	})
}

func TestLateErrorsAreAFindingOfTheChangedService(t *testing.T) {
	withVisitedStack(t, layers{}.file(), func(s visitedStack) {
		stop := s.visit(100 * time.Millisecond)
		s.deploy(0, layers{front: part{image: "front:2"}}.file())
		time.Sleep(10 * time.Second)
		stop()
		s.deploy(0, layers{front: part{image: "front:2"}, api: badAPI}.file())
		defer s.visit(100 * time.Millisecond)()
		time.Sleep(10 * time.Second)
		found := s.Nodes["m1"].Muster(s.ctx, "findings", "--format", "json").Out
		s.expectText(found, "shop_api has more errors since its update", "requests to shop.test failed", "muster stack rollback shop")
		if strings.Contains(found, "shop_front has more errors") {
			s.T().Errorf("the proxy is blamed:\n%s", found)
		}
	})
}

func TestBlameAmongSeveralChanges(t *testing.T) {
	const completed, paused, rolledBack = scenario.Completed, scenario.Paused, scenario.RollbackCompleted
	newDB, badDB := part{image: "db:2"}, part{image: "db:2", env: serverError}
	for name, tt := range map[string]struct {
		next layers
		want map[string]clusterpb.UpdateStatus_State
	}{
		"bad API with a worker": {
			layers{api: badAPI, worker: part{image: "worker:2"}},
			map[string]clusterpb.UpdateStatus_State{"api": rolledBack, "worker": completed},
		},
		"bad API with the database": {
			layers{api: badAPI, db: newDB},
			map[string]clusterpb.UpdateStatus_State{"api": rolledBack, "db": completed},
		},
		"bad API with a slow database": {
			layers{api: badAPI, db: part{image: "db:slow"}},
			map[string]clusterpb.UpdateStatus_State{"api": rolledBack, "db": completed},
		},
		"bad API with the proxy": {
			layers{api: badAPI, front: part{image: "front:2"}},
			map[string]clusterpb.UpdateStatus_State{"api": rolledBack},
		},
		"bad database alone": {layers{db: badDB}, map[string]clusterpb.UpdateStatus_State{"db": rolledBack}},
		"bad database with a worker": {
			layers{db: badDB, worker: part{image: "worker:2"}},
			map[string]clusterpb.UpdateStatus_State{"db": paused, "worker": completed},
		},
		"bad database with the API": {
			layers{db: badDB, api: part{image: "api:2"}},
			map[string]clusterpb.UpdateStatus_State{"db": rolledBack},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLayers(t, layers{}, func(s visitedStack) {
				s.Script("db:slow", executortest.Behaviour{StartDelay: 45 * time.Second})
				if out := s.Nodes["m1"].MusterWith(s.ctx, tt.next.file(), "stack", "deploy", "-c", "-", "shop"); out.Status == 0 {
					s.T().Errorf("the deploy succeeded:\n%s", out.Err)
				}
				time.Sleep(2 * time.Minute)
				for service, want := range tt.want {
					s.expectState("shop_"+service, want)
				}
			})
		})
	}
}

func TestGoodReleasesBehindAProxy(t *testing.T) {
	newAPI, slowDB := part{image: "api:2"}, part{image: "db:slow"}
	for name, tt := range map[string]struct {
		first, next layers
		// limit is the longest duration of the deploy.
		limit time.Duration
	}{
		"API":               {next: layers{api: newAPI}, limit: 11500 * time.Millisecond},
		"everything":        {next: layers{front: part{image: "front:2"}, api: newAPI, db: part{image: "db:2"}, worker: part{image: "worker:2"}}, limit: 12 * time.Second},
		"only replica":      {first: layers{api: part{replicas: 1}}, next: layers{api: part{image: "api:slow", replicas: 1}}, limit: 51 * time.Second},
		"database":          {next: layers{db: slowDB}, limit: 51 * time.Second},
		"API and database":  {next: layers{api: newAPI, db: slowDB}, limit: 80 * time.Second},
		"proxy and the API": {first: layers{api: part{replicas: 1}}, next: layers{front: part{image: "front:2"}, api: part{image: "api:slow", replicas: 1}}, limit: 80 * time.Second},
		"warm-up":           {next: layers{api: part{image: "api:2", env: "WARM_UP=8s"}}, limit: time.Minute},
		"earlier errors":    {first: layers{db: part{env: serverError}}, next: layers{db: part{env: serverError}, api: newAPI}, limit: 11500 * time.Millisecond},
		"moved port": {
			next: layers{
				front: part{image: "front:2", env: "B=2", extra: "depends_on: [api]"},
				api:   part{image: "api:2", env: "LISTEN_8080=0s"},
			},
			limit: 30 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLayers(t, tt.first, func(s visitedStack) {
				s.Script("db:slow", executortest.Behaviour{StartDelay: 45 * time.Second})
				s.Script("api:slow", executortest.Behaviour{StartDelay: 45 * time.Second})
				file, start := tt.next.file(), time.Now()
				if name == "moved port" {
					file = strings.NewReplacer("LISTEN_80=0s", "LISTEN_80=never", "shop_api:80", "shop_api:8080").Replace(file)
				}
				s.deploy(0, file)
				if took := time.Since(start); took > tt.limit {
					s.T().Errorf("the deploy took %s, want at most %s", took, tt.limit)
				}
				time.Sleep(time.Minute)
				if found := s.Nodes["m1"].Muster(s.ctx, "findings", "--format", "json").Out; strings.Contains(found, "more errors") {
					s.T().Errorf("the findings are:\n%s", found)
				}
			})
		})
	}
}

func TestMigrationBehindAProxy(t *testing.T) {
	release := func(tag, env string) layers {
		return layers{api: part{image: "api:" + tag, env: env}, migration: "job:" + tag}
	}
	const required = "REQUIRES=shop_migrate"
	for name, tt := range map[string]struct {
		first, next layers
		status      int
	}{
		"old version fails on the new schema": {release("1", required), release("2", required), 0},
		"new version fails":                   {release("1", ""), release("2", serverError), exitRolledBack},
	} {
		t.Run(name, func(t *testing.T) {
			withVisitedStack(t, "services: {other: {image: other}}", func(s visitedStack) {
				s.Script("job:1", executortest.Behaviour{ExitAfter: time.Second})
				s.Script("job:2", executortest.Behaviour{ExitAfter: time.Second})
				s.Script("api:2", scenario.SlowImage())
				s.deploy(0, tt.first.file())
				defer s.visit(100 * time.Millisecond)()
				s.deploy(tt.status, tt.next.file())
			})
		})
	}
}
