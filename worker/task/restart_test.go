package task

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

const (
	always    = clusterpb.RestartPolicy_CONDITION_ANY
	onFailure = clusterpb.RestartPolicy_CONDITION_ON_FAILURE
	never     = clusterpb.RestartPolicy_CONDITION_NONE
)

// kubePod has a main container, a native sidecar, an init container and a second container. Its first delay is 5 s.
func kubePod(condition clusterpb.RestartPolicy_Condition) *clusterpb.Task {
	t := web(lifecycle.Running)
	t.Spec.Restart = &clusterpb.RestartPolicy{Condition: condition}
	t.Spec.Containers = []*clusterpb.ContainerSpec{
		{Image: "web", Expand: true},
		{Name: "proxy", Role: pod.Sidecar, Image: "proxy"},
		{Name: "setup", Role: pod.Init, Image: "setup"},
		{Name: "second", Role: pod.Sidecar, Image: "second", Concurrent: true},
	}
	return t
}

// onNode runs a subtest on a fake clock. The subtest must call launch.
func onNode(t *testing.T, name string, f func(n *node)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.fake.Script("setup", behaviour{ExitAtOnce: true})
			defer func() { n.stop() }()
			f(n)
		})
	})
}

func (n *node) launch(t *clusterpb.Task) {
	n.run(n.fake, t, assigned)
	synctest.Wait()
}

func (n *node) exit(id string, code int32) {
	n.fake.End(id, executor.Exit{Code: code, Message: "a termination message"})
	synctest.Wait()
}

// after waits, and then compares the task's state, its running containers and their restart counts.
func (n *node) after(d time.Duration, want string) {
	n.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	s := n.last()
	got := lifecycle.Name(s.GetState())
	if n.ctl.Snapshot().Serving {
		got = "serving"
	}
	got += fmt.Sprint(" ", n.fake.Running(), " ")
	for _, c := range s.GetContainers() {
		got = fmt.Sprint(got, c.GetRestarts())
	}
	if got != want {
		n.t.Fatalf("got %q, want %q; status: %v", got, want, s)
	}
}

func TestPlanRestart(t *testing.T) {
	type policy = clusterpb.RestartPolicy
	const main, sidecar, setup, second = 0, 1, 2, 3
	minute := durationpb.New(time.Minute)
	for name, tt := range map[string]struct {
		policy             *policy
		run                uint64
		container          int
		code               int32
		uptime             time.Duration
		attempt, restarted uint32 // inherited from earlier tasks
		want               string // the delay and the count toward max_attempts
	}{
		"success":                {want: "5s 1"},
		"completed":              {policy: &policy{Condition: onFailure}},
		"second one completed":   {policy: &policy{Condition: onFailure}, container: second},
		"init completed":         {container: setup},
		"init failed":            {container: setup, code: 1, want: "5s 1"},
		"never":                  {policy: &policy{Condition: never}, code: 1},
		"never, native sidecar":  {policy: &policy{Condition: never}, container: sidecar, want: "5s 0"},
		"job with new pods":      {policy: &policy{Condition: onFailure}, run: 1, code: 1},
		"job in place":           {policy: &policy{Condition: onFailure, InPlace: true}, run: 1, code: 1, want: "5s 1"},
		"finished job":           {policy: &policy{InPlace: true}, run: 1},
		"backoff continues":      {attempt: 3, uptime: 20 * time.Second, want: "40s 1"},
		"backoff resets":         {attempt: 3, uptime: 21 * time.Second, want: "5s 1"},
		"last attempt":           {policy: &policy{MaxAttempts: 3}, restarted: 2, want: "5s 3"},
		"no attempt left":        {policy: &policy{MaxAttempts: 3, Window: minute}, restarted: 3},
		"stayed up for a window": {policy: &policy{MaxAttempts: 3, Window: minute}, restarted: 3, uptime: time.Minute, want: "5s 1"},
	} {
		task, s, now := kubePod(always), &clusterpb.TaskStatus{}, time.Unix(1000, 0)
		task.Spec.Restart, task.Run, task.Attempt, task.Restarted = tt.policy, tt.run, tt.attempt, tt.restarted
		own := statusOf(s, tt.container)
		own.State, own.StartedAt = pod.Running, timestamppb.New(now.Add(-tt.uptime))
		got := ""
		if r, ok := planRestart(task, s, tt.container, exitError{executor.Exit{Code: tt.code}}, now); ok {
			got = fmt.Sprint(r.delay, r.restarted)
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestOnlyTheFailedContainerRestarts(t *testing.T) {
	onNode(t, "until no attempt is left", func(n *node) {
		task := kubePod(always)
		task.Spec.Restart.MaxAttempts = 2
		n.launch(task)
		n.exit("t1.second", 3)
		n.after(4*time.Second, "running [t1 t1.proxy] 0000")
		n.after(time.Second, "serving [t1 t1.proxy t1.second] 0001")
		n.exit("t1.second", 3)
		n.after(9*time.Second, "running [t1 t1.proxy] 0001")
		n.after(time.Second, "serving [t1 t1.proxy t1.second] 0002")
		n.exit("t1", 4)
		n.after(time.Minute, "failed [] 0002")
	})
	onNode(t, "while a sidecar is down", func(n *node) {
		n.launch(kubePod(always))
		n.exit("t1", 0)
		time.Sleep(time.Second)
		n.exit("t1.proxy", 1)
		n.after(4*time.Second, "running [t1 t1.second] 1000")
	})
	onNode(t, "init container", func(n *node) {
		n.fake.Script("setup", behaviour{})
		n.launch(kubePod(onFailure))
		n.exit("t1.setup", 1)
		n.after(5*time.Second, "starting [t1.proxy t1.setup] 001")
		n.exit("t1.setup", 0)
		n.after(0, "serving [t1 t1.proxy t1.second] 0010")
	})
	onNode(t, "start error", func(n *node) {
		n.fake.Script("proxy", behaviour{StartErr: executor.ErrCommand})
		n.launch(kubePod(always))
		n.after(5*time.Second, "starting [] 01")
		n.fake.Script("proxy", behaviour{})
		n.after(10*time.Second, "serving [t1 t1.proxy t1.second] 0200")
	})
	onNode(t, "paused", func(n *node) {
		n.launch(kubePod(always))
		n.exit("t1", 1)
		errPause := SetPaused(n.t.Context(), n.ctl, true)
		n.after(time.Minute, "running [t1.proxy t1.second] 0000")
		if err := errors.Join(errPause, SetPaused(n.t.Context(), n.ctl, false)); err != nil {
			n.t.Fatal(err)
		}
		n.after(0, "serving [t1 t1.proxy t1.second] 1000")
	})
	onNode(t, "stopped during the backoff", func(n *node) {
		n.launch(kubePod(always))
		n.exit("t1", 3)
		stopped := kubePod(always)
		stopped.Desired = lifecycle.Shutdown
		n.order(stopped)
		n.after(time.Minute, "shutdown [] 0000")
		if s := n.last(); pod.ExitCode(s) != 3 || pod.Restarts(s) != 0 {
			n.t.Errorf("status = %v, want exit code 3 and no pending restart", s)
		}
	})
	onNode(t, "not before the upgrade is finalized", func(n *node) {
		n.oldFormat = true
		n.launch(kubePod(always))
		n.exit("t1", 3)
		n.after(time.Minute, "failed [] 0000")
	})
}

// The process exits with status 0 on its stop signal, while the daemon is down. That must not count as a success.
func TestFailedCheckRestartsInPlace(t *testing.T) {
	check := &clusterpb.HealthCheck{Test: []string{"CMD", "check"}, Interval: durationpb.New(time.Second), Retries: 1}
	for name, main := range map[string]*clusterpb.ContainerSpec{
		"liveness": {Health: check}, "startup": {Startup: check}, "post-start": {PostStart: &clusterpb.Hook{Action: check}},
	} {
		onNode(t, name, func(n *node) {
			task := kubePod(onFailure)
			proto.Merge(pod.Main(task.GetSpec()), main)
			n.fake.Script("web", behaviour{Failing: "check", StopDelay: 8 * time.Second})
			n.launch(task)
			n.after(7*time.Second, "starting [t1 t1.proxy t1.second] 0000")
			n.stop()
			time.Sleep(time.Minute)
			n.fake.Script("web", behaviour{})
			n.run(n.fake, task, n.saved)
			n.after(time.Minute, "serving [t1 t1.proxy t1.second] 1000")
		})
	}
}

func TestOtherContainersRunOnUnderNever(t *testing.T) {
	for failed, other := range map[string]string{"t1": "t1.second", "t1.second": "t1"} {
		onNode(t, failed, func(n *node) {
			n.launch(kubePod(never))
			n.exit("t1.proxy", 1)
			n.exit(failed, 3)
			n.stop()
			n.run(n.fake, kubePod(never), n.saved)
			time.Sleep(time.Minute)
			if !n.fake.End(other, executor.Exit{}) {
				n.t.Errorf("%s was stopped", other)
			}
			n.after(time.Minute, "failed [] 0100")
			if s := n.last(); pod.ExitCode(s) != 3 || !strings.HasSuffix(s.GetErr(), "exit status 3") {
				n.t.Errorf("status = %v, want exit status 3", s)
			}
		})
	}
}

func TestRestartSurvivesTheDaemon(t *testing.T) {
	single := web(lifecycle.Running)
	single.Spec.Restart = &clusterpb.RestartPolicy{InPlace: true, Condition: onFailure}
	// The restart takes 5 s of backoff, 2 s to prepare and 2 s to start.
	for _, at := range []time.Duration{time.Second, 6 * time.Second, 8 * time.Second, 10 * time.Second} {
		onNode(t, at.String(), func(n *node) {
			n.launch(single)
			n.fake.Script("web", behaviour{PrepareDelay: 2 * time.Second, StartDelay: 2 * time.Second})
			n.exit("t1", 3)
			time.Sleep(at)
			n.stop()
			n.run(n.fake, single, n.saved)
			n.after(10*time.Second-at, "serving [t1] 1")
			if last, _ := pod.LastExit(n.last()); last.GetExitCode() != 3 || n.fake.Count("Reset", "t1") != 1 {
				n.t.Errorf("last exit %v after %d resets, want exit code 3 and one reset", last, n.fake.Count("Reset", "t1"))
			}
		})
	}
	onNode(t, "an unrecorded process has completed", func(n *node) {
		n.launch(single)
		n.fake.Script("web", behaviour{StartDelay: 2 * time.Second})
		n.exit("t1", 3)
		time.Sleep(6 * time.Second)
		n.stop()
		if _, err := n.fake.Start(n.t.Context(), single); err != nil {
			n.t.Fatal(err)
		}
		n.exit("t1", 0)
		n.run(n.fake, single, n.saved)
		n.after(time.Minute, "complete [] 1")
	})
}

func TestPodStartsOverAfterAReboot(t *testing.T) {
	for condition, tt := range map[clusterpb.RestartPolicy_Condition]struct{ want, starts string }{
		always:    {"serving [t1 t1.proxy t1.second] 1101", "proxy setup main second"},
		onFailure: {"serving [t1.proxy t1.second] 0101", "proxy setup second"},
		never:     {"failed [] 0000", ""},
	} {
		onNode(t, condition.String(), func(n *node) {
			n.launch(kubePod(condition))
			n.exit("t1", 0)
			n.stop()
			n.fake.Reboot()
			time.Sleep(time.Second)
			n.fake.Script("setup", behaviour{ExitAfter: time.Second})
			n.run(n.fake, kubePod(condition), n.saved)
			n.after(time.Minute, tt.want)
			if got := n.startsAfterLaunch(); got != tt.starts {
				n.t.Errorf("started %q, want %q", got, tt.starts)
			}
		})
	}
}

// startsAfterLaunch returns the containers of a kubePod that were started again. The main container and the concurrent
// sidecar start at the same time, so they are listed in the order of the spec.
func (n *node) startsAfterLaunch() string {
	return strings.Replace(strings.Join(n.calls("Start")[4:], " "), "second main", "main second", 1)
}

func TestRestartWithoutALeader(t *testing.T) {
	for name, tt := range map[string]struct {
		run             uint64
		inPlace, shared bool
		alone, later    string
	}{
		"service":                 {alone: "serving [t1] 1", later: "serving [t1] 1"},
		"job":                     {run: 1, alone: "failed [] 0", later: "failed [] 0"},
		"shared storage":          {shared: true, alone: "failed [] 0", later: "failed [] 0"},
		"job in place":            {run: 1, inPlace: true, alone: "running [] 0", later: "serving [t1] 1"},
		"shared storage in place": {shared: true, inPlace: true, alone: "running [] 0", later: "serving [t1] 1"},
	} {
		onNode(t, name, func(n *node) {
			task := web(lifecycle.Running)
			task.Run, task.Spec.Restart, n.sharedStorage = tt.run, &clusterpb.RestartPolicy{InPlace: tt.inPlace}, tt.shared
			n.launch(task)
			n.leaderless.Store(true)
			n.exit("t1", 1)
			n.after(time.Minute, tt.alone)
			n.leaderless.Store(false)
			n.after(time.Minute, tt.later)
		})
	}
}

func TestPodRetriesItsPull(t *testing.T) {
	unreachable := behaviour{PrepareErr: &image.Refusal{Err: errors.New("connection refused")}}
	wantFailure := func(n *node, want clusterpb.TaskStatus_Failure) {
		n.t.Helper()
		if s := n.last(); s.GetFailure() != want || (s.GetErr() == "") != (want == clusterpb.TaskStatus_FAILURE_UNSPECIFIED) {
			n.t.Errorf("status = %v, want failure %v", s, want)
		}
	}
	onNode(t, "first start", func(n *node) {
		n.fake.Script("second", unreachable)
		n.launch(kubePod(never))
		for range 60 {
			wantFailure(n, clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE)
			n.after(10*time.Second, "starting [t1 t1.proxy] 000")
		}
		if got := n.fake.Count("Prepare", "t1.second"); got != 10 {
			n.t.Errorf("%d pulls in ten minutes, want 10", got)
		}
		n.fake.Script("second", behaviour{})
		n.order(kubePod(never))
		n.after(0, "serving [t1 t1.proxy t1.second] 0000")
		wantFailure(n, clusterpb.TaskStatus_FAILURE_UNSPECIFIED)
		if e := kubepod.Event(n.last(), kubepod.PullFailed, 3); e.GetCount() != 10 || !e.GetResolved() {
			n.t.Errorf("event = %v, want 10 resolved failures", e)
		}
	})
	onNode(t, "main container", func(n *node) {
		task := kubePod(always)
		task.Spec.Containers = slices.Delete(task.GetSpec().GetContainers(), 1, 3)
		n.fake.Script("web", unreachable)
		n.launch(task)
		n.after(time.Minute, "starting [t1.second] 00")
		n.fake.Script("web", behaviour{})
		n.after(maxPrepareDelay, "serving [t1 t1.second] 00")
	})
	onNode(t, "restart", func(n *node) {
		n.launch(kubePod(always))
		n.fake.Script("web", unreachable)
		n.exit("t1", 1)
		n.after(time.Minute, "running [t1.proxy t1.second] 0000")
		wantFailure(n, clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE)
		n.fake.Script("web", behaviour{})
		n.after(time.Minute, "serving [t1 t1.proxy t1.second] 1000")
		wantFailure(n, clusterpb.TaskStatus_FAILURE_UNSPECIFIED)
	})
}

func TestContainersShareTheLimitOfTerminationMessages(t *testing.T) {
	onNode(t, "four containers", func(n *node) {
		n.launch(kubePod(always))
		n.fake.End("t1", executor.Exit{Code: 1, Message: "x" + strings.Repeat("é", 2000)})
		synctest.Wait()
		if got := pod.MainStatus(n.last()).GetLastExit().GetTerminationMessage(); len(got) != 3071 {
			n.t.Errorf("the message has %d bytes, want the whole characters of the first 3072", len(got))
		}
	})
}
