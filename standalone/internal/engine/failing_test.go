package engine

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

func withStreak(k streak) *container {
	c := &container{image: &images.Image{}}
	c.streak.Store(&k)
	return c
}

func TestFailureOfAContainer(t *testing.T) {
	const sick, starting = clusterpb.HealthStatus_STATE_UNHEALTHY, clusterpb.HealthStatus_STATE_STARTING
	now, loop := time.Now(), streak{exits: 3, lifetime: 20 * time.Second}
	for name, tt := range map[string]struct {
		state             standalonepb.State
		streak            streak
		uptime            time.Duration
		health            clusterpb.HealthStatus_State
		code              int32
		stopped, once     bool
		err, before, want string
	}{
		"one exit":            {state: restarting, streak: streak{exits: 1}},
		"a loop":              {state: restarting, streak: loop, want: "keeps exiting"},
		"between two exits":   {state: running, streak: loop, uptime: 30 * time.Second, want: "keeps exiting"},
		"recovered":           {state: running, streak: loop, uptime: time.Minute, before: "keeps exiting"},
		"given up":            {state: exited, code: 1, want: "is no longer restarted"},
		"cannot start":        {state: exited, code: 127, err: "not found", want: "cannot start"},
		"stopped by the user": {state: exited, code: 137, stopped: true, before: "keeps exiting"},
		"a one-off run":       {state: exited, code: 1, once: true, health: sick},
		"unhealthy":           {state: running, once: true, uptime: bootGrace, health: sick, want: "is unhealthy"},
		"not yet healthy":     {state: running, health: starting, before: "is unhealthy", want: "is unhealthy"},
	} {
		s := &standalonepb.Container{State: tt.state, StoppedByUser: tt.stopped, Status: &clusterpb.ContainerStatus{
			ExitCode: tt.code, Err: tt.err, StartedAt: timestamppb.New(now.Add(-tt.uptime)), Health: &clusterpb.HealthStatus{State: tt.health},
		}}
		if !tt.once {
			s.Spec = &standalonepb.Spec{Restart: &standalonepb.RestartPolicy{Condition: standalonepb.RestartPolicy_CONDITION_ON_FAILURE}}
		}
		if got := (failure{kind: tt.before}).next(withStreak(tt.streak), s, now); got.kind != tt.want {
			t.Errorf("%s: got %q, want %q", name, got.kind, tt.want)
		}
	}
}

func TestProjectRemedyNamesAContainer(t *testing.T) {
	if got := projectRemedy("project shop", "shop-web-1"); !strings.Contains(got, "(muster logs shop-web-1)") {
		t.Errorf("the remedy of a project is %q", got)
	}
	if got := projectRemedy("container box", "box"); got != "" {
		t.Errorf("the remedy of a container is %q, want the standard one", got)
	}
}

func TestRepeatedExitsOfAContainer(t *testing.T) {
	published := []*standalonepb.PortBinding{{Target: 80}}
	for name, tt := range map[string]struct {
		code  int32
		ran   time.Duration
		ports []*standalonepb.PortBinding
		want  string
	}{
		"periodic work":          {0, 8 * time.Second, nil, ""},
		"a crash":                {1, 8 * time.Second, nil, "keeps exiting"},
		"a worker that recycles": {12, time.Minute, nil, "keeps exiting after a minute or more"},
		"a killed worker":        {139, time.Minute, nil, "keeps exiting"},
		"a crashing server":      {12, time.Minute, published, "keeps exiting"},
		"a setup step":           {0, 0, nil, "keeps exiting with status 0"},
		"a server that forks":    {0, 0, published, "keeps exiting"},
		"a server that recycles": {0, time.Minute, published, ""},
	} {
		s := &standalonepb.Container{State: restarting, Status: &clusterpb.ContainerStatus{ExitCode: tt.code}, Spec: &standalonepb.Spec{
			Ports: tt.ports, Restart: &standalonepb.RestartPolicy{Condition: standalonepb.RestartPolicy_CONDITION_ALWAYS},
		}}
		if got := (failure{}).next(withStreak(streak{}.after(s, tt.ran).after(s, tt.ran)), s, time.Now()); got.kind != tt.want {
			t.Errorf("%s: got %q, want %q", name, got.kind, tt.want)
		}
	}
}

func TestNewContainerMayWaitForItsDependency(t *testing.T) {
	created := time.Now()
	app := &clusterpb.ContainerSpec{Labels: map[string]string{"com.docker.compose.depends_on": "db:service_started:false"}}
	s := &standalonepb.Container{
		CreatedAt: timestamppb.New(created),
		Spec:      &standalonepb.Spec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{app}}},
	}
	for age, want := range map[time.Duration]string{30 * time.Second: ", and may be waiting for a dependency", time.Minute: ""} {
		if got := (streak{lifetime: 5 * time.Second}).loop(withStreak(streak{}), s, created.Add(age)).Excuse(); got != want {
			t.Errorf("after %s: got %q, want %q", age, got, want)
		}
	}
}

func TestDatabaseDoesNotRecycle(t *testing.T) {
	k := streak{exits: 3, lifetime: time.Minute, process: &clusterpb.ContainerStatus{ExitCode: 1}}
	c := withStreak(k)
	c.image.Config.ExposedPorts = map[string]struct{}{"5432/tcp": {}}
	if got := k.loop(c, nil, time.Now()).Excuse(); got != "" {
		t.Errorf("got the excuse %q", got)
	}
}

func TestUnhealthyContainerIsAnErrorOnceItHasBooted(t *testing.T) {
	run(t, func(r *rig) {
		r.checkCode = 1
		r.started("web", func(s *standalonepb.Spec) {
			pod.Main(s.GetTask()).Health = &clusterpb.HealthCheck{Test: []string{"CMD", "probe"}}
		})
		c := r.Engine.all()[0]
		expect := func(after time.Duration, want finding.Evidence) {
			time.Sleep(after)
			if got := (failure{}).next(c, c.get(), time.Now()); got.evidence != want {
				r.Errorf("got %+v, want %v", got, want)
			}
		}
		expect(100*time.Second, finding.Unproven)
		r.with(func() { r.checkCode = 0 })
		expect(30*time.Second, 0)
		r.with(func() { r.checkCode = 1 })
		expect(90*time.Second, finding.Harm)
	})
}
