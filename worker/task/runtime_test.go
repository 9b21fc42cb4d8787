package task

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// unavailableRuntime is a runtime that is unavailable until a given time.
type unavailableRuntime struct {
	*executortest.Fake
	until time.Time
}

func (a *unavailableRuntime) check() error {
	if time.Now().Before(a.until) {
		return fmt.Errorf("containerd restarts: %w", errdefs.ErrUnavailable)
	}
	return nil
}

func (a *unavailableRuntime) Prepare(ctx context.Context, r executor.Request, progress func(string)) error {
	if err := a.check(); err != nil {
		return err
	}
	return a.Fake.Prepare(ctx, r, progress)
}

func (a *unavailableRuntime) Wait(ctx context.Context, id string) (executor.Exit, error) {
	if err := a.check(); err != nil {
		return executor.Exit{}, err
	}
	return a.Fake.Wait(ctx, id)
}

func TestRuntimeRestarts(t *testing.T) {
	tests := map[string]struct {
		away time.Duration
		want string
	}{
		"short outage":     {40 * time.Second, "accepted preparing ready starting running"},
		"permanent outage": {time.Hour, "accepted preparing rejected"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.run(&unavailableRuntime{n.fake, time.Now().Add(tt.away)}, web(lifecycle.Running), assigned)
				defer func() { n.stop() }()
				time.Sleep(2 * time.Minute)
				n.want(tt.want)
			})
		})
	}
	t.Run("retry uses new image sources", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.run(&unavailableRuntime{n.fake, time.Now().Add(10 * time.Second)}, web(lifecycle.Running), assigned)
			defer func() { n.stop() }()
			time.Sleep(time.Second)
			n.ctl.Order(&dispatchpb.TaskAssignment{
				Task: web(lifecycle.Running), Sources: []*dispatchpb.ImageSource{{Image: "web", Digest: "sha256:1", Addrs: []string{"n2:2377"}}},
			})
			time.Sleep(time.Minute)
			n.want("accepted preparing ready starting running")
			if got := n.fake.Sources("t1"); len(got) != 1 || got[0].GetDigest() != "sha256:1" {
				t.Errorf("prepared with sources %v, want the sources received while the runtime was unavailable", got)
			}
		})
	})
	t.Run("while a task is running", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.run(n.fake, web(lifecycle.Running), assigned)
			synctest.Wait()
			n.stop()
			n.run(&unavailableRuntime{n.fake, time.Now().Add(time.Hour)}, web(lifecycle.Running), n.saved)
			defer func() { n.stop() }()
			time.Sleep(2 * time.Hour)
			n.want("accepted preparing ready starting running")
			n.fake.End("t1", executor.Exit{Code: 4})
			n.want("accepted preparing ready starting running failed")
		})
	})
}

// hungRuntime reports exits, but does not respond to queries about a container.
type hungRuntime struct{ *executortest.Fake }

func (hungRuntime) HealthCheck(ctx context.Context, _ *clusterpb.Task) (*clusterpb.HealthCheck, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (hungRuntime) Image(ctx context.Context, _ string) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

func TestExitIsReportedWhileTheRuntimeHangs(t *testing.T) {
	pod := kubePod(clusterpb.RestartPolicy_CONDITION_ANY)
	pod.Spec.Containers = pod.GetSpec().GetContainers()[:1]
	for name, task := range map[string]*clusterpb.Task{"service": web(lifecycle.Running), "pod": pod} {
		onNode(t, name, func(n *node) {
			n.launch(task)
			n.stop()
			n.run(hungRuntime{n.fake}, task, n.saved)
			time.Sleep(time.Hour)
			serves := func() bool { return n.last().GetState() == lifecycle.Running && !n.last().GetUnready() }
			if !serves() {
				n.t.Fatalf("the status of a running task is %v", n.last())
			}
			n.exit("t1", 1)
			if serves() {
				n.t.Errorf("the status after the exit is %v", n.last())
			}
		})
	}
}

// TestLateProgressIsIgnored checks that progress from a shared image transfer is ignored by a task that has
// already advanced.
func TestLateProgressIsIgnored(t *testing.T) {
	for want, end := range map[string]bool{
		"accepted preparing ready starting running":          false,
		"accepted preparing ready starting running complete": true,
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.run(n.fake, web(lifecycle.Running), assigned)
			defer func() { n.stop() }()
			synctest.Wait()
			if end {
				n.fake.End("t1", executor.Exit{})
				synctest.Wait()
			}
			n.ctl.report(lifecycle.Preparing, nil)
			n.want(want)
		})
	}
}

// failingRegistry fails a set number of pulls, each after a delay. Later pulls succeed.
type failingRegistry struct {
	*executortest.Fake
	rejection image.Refusal
	after     time.Duration
	failures  int
	pulls     int
}

func (f *failingRegistry) Prepare(ctx context.Context, r executor.Request, progress func(string)) error {
	if f.pulls++; f.pulls > f.failures {
		return f.Fake.Prepare(ctx, r, progress)
	}
	time.Sleep(f.after)
	f.rejection.Err = errors.New("failed")
	return &f.rejection
}

func TestPullIsRetried(t *testing.T) {
	const running, rejected = "accepted preparing ready starting running", "accepted preparing rejected"
	for name, tt := range map[string]struct {
		registry failingRegistry
		pulls    int
		want     string
	}{
		"stall after ten minutes": {failingRegistry{after: 10 * time.Minute, failures: 1}, 2, running},
		"repeated stalls":         {failingRegistry{after: 5 * time.Minute, failures: 99}, 2, rejected},
		"rate limit ends":         {failingRegistry{rejection: image.Refusal{StatusCode: 429}, failures: 10}, 11, running},
		"rate limit stays":        {failingRegistry{rejection: image.Refusal{StatusCode: 429}, failures: 99}, 16, rejected},
		"Retry-After":             {failingRegistry{rejection: image.Refusal{StatusCode: 503, RetryAfter: 3 * time.Minute}, failures: 99}, 6, rejected},
		"Retry-After of hours":    {failingRegistry{rejection: image.Refusal{StatusCode: 429, RetryAfter: 6 * time.Hour}, failures: 99}, 4, rejected},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				tt.registry.Fake = n.fake
				n.run(&tt.registry, web(lifecycle.Running), assigned)
				defer func() { n.stop() }()
				time.Sleep(20 * time.Minute)
				n.want(tt.want)
				waited := slices.ContainsFunc(n.reports, func(s *clusterpb.TaskStatus) bool { return strings.HasPrefix(s.GetMessage(), "waiting to pull again") })
				if tt.registry.pulls != tt.pulls || waited != (tt.registry.rejection.StatusCode != 0) {
					t.Errorf("%d pulls, want %d; the wait was reported: %v", tt.registry.pulls, tt.pulls, waited)
				}
			})
		})
	}
}
