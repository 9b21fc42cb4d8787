package task

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

// taskOf returns a task, given the text of its main container's fields and of the other fields of its spec.
func taskOf(t *testing.T, desired clusterpb.TaskState, main, rest string) *clusterpb.Task {
	t.Helper()
	task := web(desired)
	if err := prototext.Unmarshal([]byte(`containers{image:"web" `+main+`} `+rest), task.GetSpec()); err != nil {
		t.Fatal(err)
	}
	return task
}

func TestFailedCheckOutlastsTheDaemon(t *testing.T) {
	onNode(t, "although the process exits with status 0", func(n *node) {
		task := taskOf(n.t, lifecycle.Running, `startup{test:["CMD","probe"] interval{seconds:1} retries:1}`, "")
		n.fake.Script("web", behaviour{HealthyAfter: time.Hour, StopDelay: 8 * time.Second})
		n.launch(task)
		time.Sleep(5 * time.Second)
		n.stop()
		time.Sleep(time.Minute)
		n.run(n.fake, task, n.saved)
		n.after(time.Minute, "failed [] 0")
	})
}

// TestProbesAndHooks runs a task whose commands succeed from 20 s to 60 s after its start. The daemon restarts at 10 s.
func TestProbesAndHooks(t *testing.T) {
	const probe = `test:["CMD","probe"] initial_delay{} interval{seconds:5} `
	for name, tt := range map[string]struct{ main, at15, at30, err string }{
		"startup delays liveness":  {`startup{` + probe + `retries:5} health{` + probe + `retries:1 assume_healthy:true}`, "starting", "running", "unhealthy: unhealthy"},
		"startup fails":            {`startup{` + probe + `retries:2}`, "failed", "failed", "unhealthy: unhealthy"},
		"startup runs only once":   {`startup{` + probe + `retries:5}`, "starting", "running", ""},
		"liveness assumes health":  {`health{` + probe + `retries:5 assume_healthy:true}`, "running", "running", "unhealthy: unhealthy"},
		"post-start delays checks": {`post_start{sleep{seconds:12}}`, "starting", "running", ""},
		"startup follows the hook": {`post_start{sleep{seconds:7}} startup{` + probe + `retries:1}`, "starting", "running", ""},
		"post-start fails":         {`post_start{action{test:["CMD","hook"]}}`, "failed", "failed", "post-start hook: exit status 1: unhealthy"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, task := newNode(t), taskOf(t, lifecycle.Running, tt.main, "")
				n.fake.Script("web", behaviour{HealthyAfter: 20 * time.Second, UnhealthyAfter: time.Minute})
				n.run(n.fake, task, assigned)
				after := func(d time.Duration) string {
					time.Sleep(d)
					synctest.Wait()
					return lifecycle.Name(n.last().GetState())
				}
				after(10 * time.Second)
				n.stop()
				n.run(n.fake, task, n.saved)
				defer n.stop()
				at15, at30 := after(5*time.Second), after(15*time.Second)
				if after(2 * time.Minute); at15 != tt.at15 || at30 != tt.at30 || n.last().GetErr() != tt.err {
					t.Errorf("got %s, %s and %q, want %+v", at15, at30, n.last().GetErr(), tt)
				}
			})
		})
	}
}

func TestHookEndsAtItsFirstFailedCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPodNode(t)
		n.fake.Script("web", behaviour{Failing: "b", Output: "no\nway"})
		n.run(n.fake, taskOf(t, lifecycle.Running, `post_start{commands{command:"a"} commands{command:"b"} commands{command:"c"}}`, ""), assigned)
		defer n.stop()
		time.Sleep(time.Minute)
		if got, ran := n.last().GetErr(), len(n.calls("Exec")); got != "post-start hook: command 2: exit status 1: no way" || ran != 2 {
			t.Errorf("got %q after %d commands", got, ran)
		}
	})
}

func TestLastExitIsClassified(t *testing.T) {
	onNode(t, "startup check, then command", func(n *node) {
		n.fake.Script("web", behaviour{Failing: "up"})
		n.launch(taskOf(t, lifecycle.Running, `startup{test:["CMD","up"]}`, `restart{in_place:true}`))
		time.Sleep(25 * time.Second)
		if exit, _ := pod.LastExit(n.last()); !exit.GetUnhealthy() {
			t.Errorf("got %v, want an unhealthy exit", exit)
		}
		n.exit(n.fake.Running()[0], executor.ExitNotFound)
		if exit, _ := pod.LastExit(n.last()); exit.GetUnhealthy() || exit.GetFailure() != clusterpb.TaskStatus_FAILURE_COMMAND {
			t.Errorf("got %v, want a wrong command", exit)
		}
	})
}

func TestStopTiming(t *testing.T) {
	const sidecar = `containers{image:"web" name:"b" role:ROLE_SIDECAR stop_grace_period{seconds:10} `
	for _, tt := range []struct {
		main, rest string
		want       time.Duration
	}{
		{`stop_grace_period{} pre_stop{sleep{seconds:5}}`, "", 0},
		{`stop_grace_period{seconds:10} pre_stop{sleep{seconds:5}}`, "", 10 * time.Second},
		{`stop_grace_period{seconds:10} pre_stop{sleep{seconds:50}}`, "", 12 * time.Second},
		{`stop_grace_period{seconds:10}`, sidecar + `concurrent:true}`, 10 * time.Second},
		{`stop_grace_period{seconds:10}`, sidecar + `}`, 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.raise(10)
			n.fake.Script("web", behaviour{IgnoreStop: true})
			n.run(n.fake, taskOf(t, lifecycle.Running, tt.main, tt.rest), assigned)
			defer n.stop()
			synctest.Wait()
			started := time.Now()
			n.order(taskOf(t, lifecycle.Shutdown, tt.main, tt.rest))
			time.Sleep(time.Minute)
			if s := n.last(); s.GetState() != lifecycle.Shutdown || s.GetAt().AsTime().Sub(started) != tt.want {
				t.Errorf("%+v: got %v", tt, s)
			}
		})
	}
}

// TestConcurrentContainersComplete checks that a job waits for all of its containers, in whichever order they exit.
func TestConcurrentContainersComplete(t *testing.T) {
	const rest = `restart{condition:CONDITION_NONE} containers{image:"b" name:"b" role:ROLE_SIDECAR concurrent:true startup{test:["CMD","x"]}}`
	for _, tt := range []struct {
		main, other time.Duration
		code        int32
		want        clusterpb.TaskState
	}{{3, 9, 0, lifecycle.Complete}, {9, 3, 0, lifecycle.Complete}, {3, 9, 1, lifecycle.Failed}} {
		synctest.Test(t, func(t *testing.T) {
			n, started := newNode(t), time.Now()
			n.fake.Script("web", behaviour{ExitAfter: tt.main * time.Second})
			n.fake.Script("b", behaviour{HealthyAfter: 2 * time.Second, ExitAfter: tt.other * time.Second, Exit: executor.Exit{Code: tt.code}})
			n.run(n.fake, taskOf(t, lifecycle.Running, "", rest), assigned)
			defer n.stop()
			time.Sleep(time.Minute)
			if s := n.last(); s.GetState() != tt.want || s.GetAt().AsTime().Sub(started) != 9*time.Second {
				t.Errorf("%+v: got %v", tt, s)
			}
		})
	}
}

func TestSubpathIsResolvedAfterInitContainers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPodNode(t)
		n.run(n.fake, taskOf(t, lifecycle.Running, `mounts{pod{name:"a" subpath:"b"}}`, `containers{image:"setup" name:"setup" role:ROLE_INIT}`), assigned)
		defer n.stop()
		for _, want := range []string{"setup", "setup main"} {
			time.Sleep(3 * time.Second / 2)
			if got := strings.Join(n.calls("Prepare"), " "); got != want {
				t.Errorf("prepared %q, want %q", got, want)
			}
		}
	})
}

// A container waits for the hooks of earlier containers, but not for their checks.
func TestKubernetesContainersStartInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = ` post_start{sleep{seconds:10}} startup{test:["CMD","x"] retries:1000} `
		const other = `containers{image:"web" role:ROLE_SIDECAR concurrent:true `
		n := newPodNode(t)
		n.fake.Script("web", behaviour{HealthyAfter: time.Hour})
		n.run(n.fake, taskOf(t, lifecycle.Running, "expand:true"+slow, other+slow+`name:"b"} `+other+`name:"c"}`), assigned)
		defer n.stop()
		for _, want := range []string{"main", "main b", "main b c"} {
			time.Sleep(9 * time.Second)
			if got := strings.Join(n.calls("Start"), " "); got != want {
				t.Errorf("started %q, want %q", got, want)
			}
		}
	})
}
