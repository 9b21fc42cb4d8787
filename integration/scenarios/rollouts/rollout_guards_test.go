package rollouts

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/pod"
)

// The settings of two bad versions; see [cluster.Container.Listens] and [cluster.Container.Status].
const closedPort, serverError = "LISTEN_80=never", "STATUS=500"

// The exit statuses of a rollout.
const exitFailed, exitRolledBack, exitPaused, exitTimedOut = 1, 3, 4, 5

// guardedSite is a test fixture: two replicas of app_web, with a route and a published port that clients use.
type guardedSite struct {
	*cluster.Cluster
	ctx context.Context
	// inStack is true if stack deploy manages the service.
	inStack bool
}

// siteVersion is a version of a guardedSite.
type siteVersion struct {
	// setting is an environment variable.
	setting              string
	rollsBack, unguarded bool
}

func withGuardedSite(t *testing.T, inStack bool, f func(s guardedSite)) {
	t.Helper()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		s := guardedSite{c, ctx, inStack}
		if inStack {
			s.deploy(0, siteVersion{setting: "BUILD=1"})
		} else {
			s.run(0, "", "service create --name app_web --replicas 2 -p 8080:80 --route host=web.test,tls=off -e BUILD=1 site")
		}
		cluster.UsePorts(c, 8080)
		visiting, cancel := context.WithCancel(ctx)
		var visitor sync.WaitGroup
		defer visitor.Wait()
		defer cancel()
		visitor.Go(func() {
			for i := 0; wait.Sleep(visiting, 200*time.Millisecond); i++ {
				cluster.Request(c.Nodes["m1"], "web.test", i)
			}
		})
		time.Sleep(10 * time.Second)
		f(s)
	})
}

// run runs a command that must exit with the given status, and returns its output.
func (s guardedSite) run(status int, input, line string) string {
	s.T().Helper()
	out := s.Nodes["m1"].MusterWith(s.ctx, input, append(strings.Fields(line), "--timeout", "80s")...)
	if out.Status != status {
		s.T().Fatalf("%s: got the exit status %d, want %d:\n%s%s", line, out.Status, status, out.Out, out.Err)
	}
	return out.Out + out.Err
}

// deploy replaces the site's version.
func (s guardedSite) deploy(status int, v siteVersion) string {
	s.T().Helper()
	const file = `services:
  web:
    image: site
    ports: ["8080:80"]
    environment: [%s]
    deploy: {replicas: 2, update_config: {failure_action: %s}}
    x-muster: {routes: ["host=web.test,tls=off"], update_config: {traffic_check: %t}}`
	onFailure := "pause"
	if v.rollsBack {
		onFailure = "rollback"
	}
	if s.inStack {
		return s.run(status, fmt.Sprintf(file, v.setting, onFailure, !v.unguarded), "stack deploy -c - app")
	}
	line := fmt.Sprintf("service update --update-failure-action %s --update-traffic-check=%t", onFailure, !v.unguarded)
	name, _, _ := strings.Cut(v.setting, "=")
	if old, _, _ := strings.Cut(pod.Main(s.Service("app_web").GetSpec().GetTask()).GetEnv()[0], "="); old != name {
		line += " --env-rm " + old
	}
	return s.run(status, "", line+" --env-add "+v.setting+" app_web")
}

// expectRunning checks that exactly two containers run, both with the setting.
func (s guardedSite) expectRunning(setting string) {
	s.T().Helper()
	var got []string
	for _, c := range cluster.Containers(s.Nodes["m1"]) {
		got = append(got, pod.Main(c.Task.GetSpec()).GetEnv()...)
	}
	if !slices.Equal(got, []string{setting, setting}) {
		s.T().Errorf("the containers have %q, want two with %s", got, setting)
	}
}

// expectNoError checks that a request succeeds, whichever replica is next.
func (s guardedSite) expectNoError() {
	s.T().Helper()
	for i := range 2 {
		if status := cluster.Request(s.Nodes["m1"], "web.test", i); status != http.StatusOK {
			s.T().Errorf("a request got the status %d", status)
		}
	}
}

// stoppedVersion is a bad version, and the exit status with which a guard stops it.
type stoppedVersion struct {
	siteVersion
	status int
}

var (
	heldVersion       = stoppedVersion{siteVersion{setting: closedPort}, exitTimedOut}
	pausedVersion     = stoppedVersion{siteVersion{setting: serverError}, exitPaused}
	rolledBackVersion = stoppedVersion{siteVersion{setting: serverError, rollsBack: true}, exitRolledBack}
)

// withStoppedVersions calls f for each version after a guard has stopped it, for a service and for a stack.
func withStoppedVersions(t *testing.T, versions map[string]stoppedVersion, f func(guardedSite, stoppedVersion)) {
	t.Helper()
	for name, v := range versions {
		for kind, inStack := range map[string]bool{"service": false, "stack": true} {
			t.Run(name+" "+kind, func(t *testing.T) {
				withGuardedSite(t, inStack, func(s guardedSite) {
					const override = "muster service resume --ignore-guards app_web"
					failsEveryRequest := v.setting == serverError
					if out := s.deploy(v.status, v.siteVersion); strings.Contains(out, override) == failsEveryRequest {
						s.T().Errorf("the output must name the override unless every request fails:\n%s", out)
					}
					why := s.Nodes["m1"].MusterWith(s.ctx, "", "service", "why", "app_web").Out
					if !strings.Contains(why, override) && !v.rollsBack || strings.Contains(why, "muster service resume app_web") {
						s.T().Errorf("the diagnosis does not name only the override:\n%s", why)
					}
					s.expectNoError()
					f(s, v)
				})
			})
		}
	}
}

func TestOverrideAppliesToOneRollout(t *testing.T) {
	versions := map[string]stoppedVersion{"held": heldVersion, "paused": pausedVersion, "rolled back": rolledBackVersion}
	withStoppedVersions(t, versions, func(s guardedSite, v stoppedVersion) {
		s.run(0, "", "service resume --ignore-guards app_web")
		s.expectRunning(v.setting)

		s.deploy(0, siteVersion{setting: "BUILD=2"})
		time.Sleep(10 * time.Second)
		s.deploy(exitPaused, siteVersion{setting: "STATUS=501"})
		s.expectNoError()
	})
}

func TestTurningTheGuardsOffReleasesARollout(t *testing.T) {
	versions := map[string]stoppedVersion{"held": heldVersion, "paused": pausedVersion}
	withStoppedVersions(t, versions, func(s guardedSite, v stoppedVersion) {
		start := time.Now()
		s.deploy(0, siteVersion{setting: v.setting, unguarded: true})
		s.expectRunning(v.setting)
		// Each replica may wait 10 s for a listener, and is monitored for 5 s.
		if took := time.Since(start); took > 30*time.Second {
			s.T().Errorf("the rest of the rollout took %s", took)
		}
	})
}

// withRepairedSite calls f after a good version has replaced a bad one, which has been rolled out completely.
func withRepairedSite(t *testing.T, inStack bool, bad string, f func(s guardedSite)) {
	t.Helper()
	withGuardedSite(t, inStack, func(s guardedSite) {
		s.deploy(0, siteVersion{setting: bad, unguarded: true})
		s.deploy(0, siteVersion{setting: bad}) // replaces no task
		s.deploy(0, siteVersion{setting: "BUILD=2"})
		time.Sleep(10 * time.Second)
		f(s)
	})
}

func TestRollbackToAWorseVersionCompletesAndFails(t *testing.T) {
	for line, inStack := range map[string]bool{"service rollback app_web": false, "stack rollback app": true} {
		withRepairedSite(t, inStack, serverError, func(s guardedSite) {
			if out := s.run(exitFailed, "", line); !strings.Contains(out, "requests") {
				s.T().Errorf("%s does not report the failed requests:\n%s", line, out)
			}
			s.expectRunning(serverError)
			if state := s.Service("app_web").GetUpdate().GetState(); state != scenario.RollbackCompleted {
				s.T().Errorf("after %s, the rollout is %s", line, state)
			}
		})
	}
}

func TestPortCheckDoesNotHoldAReturn(t *testing.T) {
	withRepairedSite(t, false, closedPort, func(s guardedSite) {
		s.run(0, "", "service update --route-rm web.test app_web")
		s.run(0, "", "service update -d --env-rm BUILD --env-add "+closedPort+" app_web")
		time.Sleep(80 * time.Second) // each task gets 30 s for a listener
		s.expectRunning(closedPort)
		if state := s.Service("app_web").GetUpdate().GetState(); state != scenario.Completed {
			s.T().Errorf("the return is %s", state)
		}
	})
}

func TestReturnToAWorseVersionKeepsItsFailureAction(t *testing.T) {
	for _, inStack := range []bool{false, true} {
		withRepairedSite(t, inStack, serverError, func(s guardedSite) {
			s.deploy(exitRolledBack, siteVersion{setting: serverError, rollsBack: true})
			s.expectRunning("BUILD=2")
		})
	}
}

func TestReturnThatIsNoWorsePasses(t *testing.T) {
	withGuardedSite(t, true, func(s guardedSite) {
		s.deploy(0, siteVersion{setting: serverError, unguarded: true})
		s.deploy(0, siteVersion{setting: "STATUS=501"})
		s.deploy(0, siteVersion{setting: serverError, rollsBack: true})
		s.deploy(0, siteVersion{setting: "BUILD=1", rollsBack: true})
		s.expectNoError()
	})
}

func TestRestartDoesNotExemptARolledBackVersion(t *testing.T) {
	withGuardedSite(t, false, func(s guardedSite) {
		s.deploy(0, siteVersion{setting: closedPort, unguarded: true})
		s.run(0, "", "service update --force app_web")
		s.run(0, "", "service rollback app_web")
		s.deploy(exitTimedOut, siteVersion{setting: closedPort})
		s.expectNoError()
	})
}

func TestStackRollbackOfAConfigIsARollback(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		s := guardedSite{Cluster: c, ctx: ctx}
		for _, content := range []string{"one", "two"} {
			s.run(0, "{services: {web: {image: site, configs: [token]}}, configs: {token: {content: "+content+"}}}", "stack deploy -c - app")
		}
		s.run(0, "", "stack rollback app")
		if state := s.Service("app_web").GetUpdate().GetState(); state != scenario.RollbackCompleted {
			s.T().Errorf("the rollout is %s", state)
		}
	})
}
