package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// onlyReplica is a Compose file for a guardedSite. The arguments are a variable and an additional key of the service.
const onlyReplica = `services:
  web:
    image: site
    environment: [%s]
    deploy: {update_config: {failure_action: rollback, order: stop-first}}
    x-muster: {routes: ["host=web.test,port=80,tls=off"]}
    %s`

func TestWarmUpIsFixedUnlessItIsDeclared(t *testing.T) {
	const startPeriod = "healthcheck: {test: [CMD, check], start_period: 70s, start_interval: 1s}"
	for name, tt := range map[string]struct {
		key, setting string
		status       int
		within       time.Duration
	}{
		"a short start":              {"", "WARM_UP=25s", 0, 45 * time.Second},
		"502 for good":               {"", "STATUS=502", exitRolledBack, time.Minute},
		"500 for good, with data":    {"volumes: [/srv/up:/uploads]", serverError, exitRolledBack, time.Minute},
		"a long, undeclared start":   {"", "WARM_UP=65s", exitRolledBack, time.Minute},
		"a long, declared start":     {startPeriod, "WARM_UP=65s", 0, 80 * time.Second},
		"a long migration with data": {"volumes: [/srv/up:/uploads]", "WARM_UP=55s", 0, 80 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withGuardedSite(t, true, func(s guardedSite) {
				s.run(0, fmt.Sprintf(onlyReplica, "BUILD=2", tt.key), "stack deploy -c - app")
				start := time.Now()
				out := s.run(tt.status, fmt.Sprintf(onlyReplica, tt.setting, tt.key), "stack deploy -c - app")
				if took := time.Since(start); took > tt.within || strings.Contains(out, "--ignore-guards") {
					t.Errorf("after %s, the output is:\n%s", took, out)
				}
				s.expectNoError()
			})
		})
	}
}

func TestChangedConfigGetsNoLongerWarmUp(t *testing.T) {
	withGuardedSite(t, true, func(s guardedSite) {
		file := fmt.Sprintf(onlyReplica, "WARM_UP=65s", "configs: [site]") + "\nconfigs: {site: {content: %s}}"
		s.run(0, strings.Replace(fmt.Sprintf(file, "one"), "x-muster: {", "x-muster: {update_config: {traffic_check: false}, ", 1), "stack deploy -c - app")
		time.Sleep(2 * time.Minute)
		s.run(exitRolledBack, fmt.Sprintf(file, "two"), "stack deploy -c - app")
	})
}

func TestPossibleMigrationIsReportedImmediately(t *testing.T) {
	file := func(setting string) string { return fmt.Sprintf(onlyReplica, setting, "volumes: [/srv/up:/uploads]") }
	for line, back := range map[string]string{
		"stack deploy -c - app":                          "stack rollback app",
		"stack deploy -q -c - app":                       "stack rollback app",
		"service update --env-add STATUS=502 app_web":    "service rollback app_web",
		"service update -q --env-add STATUS=502 app_web": "service rollback app_web",
	} {
		withGuardedSite(t, true, func(s guardedSite) {
			s.run(0, file("BUILD=2"), "stack deploy -c - app")
			time.Sleep(10 * time.Second)
			out := s.Nodes["m1"].MusterWith(s.ctx, file("STATUS=502"), strings.Fields(line+" --timeout 8s")...)
			for _, want := range []string{"the site is down", "may be migrating", "waits until", `to go back now, run "muster ` + back} {
				if strings.Count(out.Err, want) != 1 {
					t.Errorf("%s does not print %q once:\n%s", line, want, out.Err)
				}
			}
			s.run(0, "", back)
			s.expectNoError()
		})
	}
}

func TestOrdinaryStartAndRollbackAreDescribedPlainly(t *testing.T) {
	withGuardedSite(t, false, func(s guardedSite) {
		if out := s.deploy(0, siteVersion{setting: "LISTEN_80=5s"}); strings.Contains(out, "--ignore-guards") {
			t.Errorf("a start of 5 s names the override:\n%s", out)
		}
		s.run(0, "", "service update --update-order start-first app_web")
		out := s.deploy(exitRolledBack, siteVersion{setting: serverError, rollsBack: true})
		if strings.Contains(out, "2 of 2 updated") {
			t.Errorf("no old task was replaced, but the output is:\n%s", out)
		}
	})
}
