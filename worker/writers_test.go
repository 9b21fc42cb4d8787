package worker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// stopDelay is how long the image "db" takes to exit after the stop signal.
const stopDelay = 8 * time.Second

func volumeMount(name, subpath string) *clusterpb.Mount {
	v := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}, Subpath: subpath}
	return &clusterpb.Mount{Target: "/data", Source: &clusterpb.Mount_Volume{Volume: v}}
}

func deviceMount(name, kind, device, options string) *clusterpb.Mount {
	m := volumeMount(name, "")
	m.GetVolume().Volume.Options = map[string]string{"type": kind, "device": device, "o": options}
	return m
}

func bindMount(source string) *clusterpb.Mount {
	return &clusterpb.Mount{Target: "/data", Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: source}}}
}

func readOnly(m *clusterpb.Mount) *clusterpb.Mount {
	m.ReadOnly = true
	return m
}

func writerTask(id, service string, desired clusterpb.TaskState, mounts ...*clusterpb.Mount) *clusterpb.Task {
	return &clusterpb.Task{
		Id: id, ServiceId: service, ServiceName: service, Slot: 1, NodeId: "n1", Desired: desired,
		Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "db", Mounts: mounts}}},
	}
}

// dataTask is a task that writes to the volume "data".
func dataTask(id, service string, desired clusterpb.TaskState) *clusterpb.Task {
	return writerTask(id, service, desired, volumeMount("data", ""))
}

func withSlowStop(t *testing.T, f func(*machine)) {
	t.Helper()
	withMachine(t, func(m *machine) {
		m.fake.Script("db", executortest.Behaviour{StopDelay: stopDelay})
		f(m)
	})
}

// wantRunning lets d pass and compares the running containers.
func (m *machine) wantRunning(d time.Duration, want string) {
	m.t.Helper()
	time.Sleep(d)
	m.settle()
	if got := strings.Join(m.fake.Running(), " "); got != want {
		m.t.Fatalf("running containers: %q, want %q", got, want)
	}
}

func TestTaskWaitsForStoppingWriter(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(os.MkdirAll(at("pg/wal"), 0o700), os.Symlink("pg", at("link"))); err != nil {
		t.Fatal(err)
	}
	tests := map[string]struct {
		old, next *clusterpb.Mount
		waits     bool
	}{
		"same volume":             {volumeMount("data", ""), volumeMount("data", ""), true},
		"other volume":            {volumeMount("data", ""), volumeMount("data2", ""), false},
		"anonymous volumes":       {volumeMount("", ""), volumeMount("", ""), false},
		"old task only reads":     {readOnly(volumeMount("data", "")), volumeMount("data", ""), false},
		"new task only reads":     {volumeMount("data", ""), readOnly(volumeMount("data", "")), false},
		"subpath of the volume":   {volumeMount("data", ""), volumeMount("data", "a"), true},
		"disjoint subpaths":       {volumeMount("data", "a"), volumeMount("data", "ab"), false},
		"template, same name":     {volumeMount("d-{{.Task.Slot}}-{{.Node.Hostname}}", ""), volumeMount("d-1-n1", ""), true},
		"template, other name":    {volumeMount("d-{{.Task.ID}}", ""), volumeMount("d-{{.Task.ID}}", ""), false},
		"same bind":               {bindMount(at("pg")), bindMount(at("pg") + "/"), true},
		"bind below":              {bindMount(at("pg")), bindMount(at("pg/wal")), true},
		"bind above":              {bindMount(at("pg/wal")), bindMount("/"), true},
		"bind with common prefix": {bindMount(at("pg")), bindMount(at("pg2")), false},
		"bind through a symlink":  {bindMount(at("link/wal")), bindMount(at("pg")), true},
		"device file":             {bindMount(os.DevNull), bindMount(os.DevNull), false},
		"bind-type volume":        {deviceMount("v", "none", at("link"), "rw,bind"), bindMount(at("pg")), true},
		"one export, two names":   {deviceMount("a", "nfs", "nas:/db", "soft"), deviceMount("b", "nfs4", ":/db/pg", "addr=nas"), true},
		"two servers":             {deviceMount("a", "nfs", ":/db", "addr=nas1"), deviceMount("b", "nfs", ":/db", "addr=nas2"), false},
		"two tmpfs volumes":       {deviceMount("a", "tmpfs", "tmpfs", ""), deviceMount("b", "tmpfs", "tmpfs", ""), false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			withSlowStop(t, func(m *machine) {
				m.assign(writerTask("a", "old", lifecycle.Running, tt.old))
				m.assign(writerTask("b", "new", lifecycle.Running, tt.next), writerTask("a", "old", lifecycle.Shutdown, tt.old))
				m.wantRunning(stopDelay/2, map[bool]string{true: "a", false: "a b"}[tt.waits])
				m.wantRunning(stopDelay, "b")
			})
		})
	}
}

func TestWaitingTaskReportsReason(t *testing.T) {
	withSlowStop(t, func(m *machine) {
		m.assign(dataTask("a", "db", lifecycle.Running))
		m.assign(dataTask("b", "db", lifecycle.Running)) // task "a" is deleted
		m.wantRunning(stopDelay/2, "a")
		if got, want := m.manager.Status("b").GetErr(), "waiting for task db.1.a to stop: it can still write to volume data"; got != want {
			t.Errorf("reason %q, want %q", got, want)
		}
		m.wantRunning(stopDelay, "b")
		if s := m.manager.Status("b"); s.GetErr()+s.GetMessage() != "" {
			t.Errorf("the reason remains after the start: %v", s)
		}
	})
}

func TestWaitingTaskCanBeStopped(t *testing.T) {
	withSlowStop(t, func(m *machine) {
		m.assign(dataTask("a", "db", lifecycle.Running))
		m.assign(dataTask("b", "db", lifecycle.Running))
		m.wantRunning(stopDelay/2, "a")
		m.assign(dataTask("b", "db", lifecycle.Shutdown))
		m.wantState("b", lifecycle.Shutdown)
		m.wantRunning(stopDelay, "")
	})
}

func TestWholePodWaitsForWriter(t *testing.T) {
	withSidecar := func(id string, desired clusterpb.TaskState) *clusterpb.Task {
		task := writerTask(id, id, desired)
		task.Spec.Containers = append(task.Spec.Containers,
			&clusterpb.ContainerSpec{Name: "s", Role: pod.Sidecar, Image: "db", Mounts: []*clusterpb.Mount{volumeMount("data", "")}})
		return task
	}
	withSlowStop(t, func(m *machine) {
		m.assign(withSidecar("a", lifecycle.Running))
		m.assign(withSidecar("a", lifecycle.Shutdown), withSidecar("b", lifecycle.Running))
		m.wantRunning(stopDelay*3/2, "a.s")
		m.wantRunning(stopDelay, "b b.s")
	})
}

func TestTaskWaitsForPredecessorWhoseStopArrivesLater(t *testing.T) {
	withSlowStop(t, func(m *machine) {
		next := dataTask("b", "db", lifecycle.Running)
		next.Predecessor, next.Hold = "a", true
		m.assign(dataTask("a", "db", lifecycle.Running))
		m.assign(dataTask("a", "db", lifecycle.Running), next)
		m.wantRunning(time.Minute, "a")
		m.assign(dataTask("a", "db", lifecycle.Shutdown), next)
		m.wantRunning(stopDelay/2, "a")
		m.wantRunning(stopDelay, "b")
	})
}

func TestTaskWaitsForUnhealthyWriter(t *testing.T) {
	withSlowStop(t, func(m *machine) {
		unhealthy := dataTask("a", "old", lifecycle.Running)
		pod.Main(unhealthy.GetSpec()).Health = &clusterpb.HealthCheck{Test: []string{"CMD", "check"}, Retries: 1}
		m.fake.Script("db", executortest.Behaviour{StopDelay: stopDelay, UnhealthyAfter: time.Nanosecond})
		m.assign(unhealthy)
		for m.fake.Count("Signal", "a") == 0 {
			m.settle()
		}
		m.assign(unhealthy, dataTask("b", "new", lifecycle.Running))
		m.wantRunning(stopDelay/2, "a")
		m.wantRunning(stopDelay, "b")
	})
}

// stuckRuntime cannot stop a process while stuck is set.
type stuckRuntime struct {
	*executortest.Fake
	stuck atomic.Bool
}

func (r *stuckRuntime) Signal(ctx context.Context, t *clusterpb.Task) error {
	if r.stuck.Load() {
		return errors.New("signal failed")
	}
	return r.Fake.Signal(ctx, t)
}

func (r *stuckRuntime) Remove(ctx context.Context, id string) error {
	if r.stuck.Load() {
		return errors.New("remove failed")
	}
	return r.Fake.Remove(ctx, id)
}

var _ executor.Executor = (*stuckRuntime)(nil)

func TestTaskWaitsAcrossDaemonRestartWhileStopFails(t *testing.T) {
	// The state file has no record of a deleted task, so the next daemon finds only its container.
	for name, old := range map[string][]*clusterpb.Task{"stopping task": {dataTask("a", "db", lifecycle.Shutdown)}, "deleted task": nil} {
		t.Run(name, func(t *testing.T) {
			withSlowStop(t, func(m *machine) {
				runtime := &stuckRuntime{Fake: m.fake}
				runtime.stuck.Store(true)
				m.stop()
				m.adjust = func(cfg *Config) { cfg.Executor = runtime }
				m.start()
				m.assign(dataTask("a", "db", lifecycle.Running))
				m.assign(append(old, dataTask("b", "db", lifecycle.Running), writerTask("c", "web", lifecycle.Running))...)
				m.wantRunning(time.Minute, "a c")
				m.stop()
				m.start()
				m.wantRunning(time.Minute, "a c")
				if got := m.manager.Status("b").GetErr(); !strings.Contains(got, "a to stop") {
					m.t.Errorf("reason %q does not name the old task", got)
				}
				runtime.stuck.Store(false)
				m.wantRunning(2*time.Minute, "b c")
			})
		})
	}
}

func TestDeliberateSharingDoesNotWait(t *testing.T) {
	withSlowStop(t, func(m *machine) {
		const run, stop = lifecycle.Running, lifecycle.Shutdown
		m.assign(dataTask("a", "web", run), dataTask("b", "web", run), dataTask("x", "other", run))
		m.wantRunning(0, "a b x")
		// In a start-first update, the new task does not wait for a replica that the update replaced
		// earlier.
		next := dataTask("c", "web", run)
		next.Predecessor = "b"
		m.assign(dataTask("a", "web", stop), dataTask("b", "web", run), next, dataTask("x", "other", run))
		m.wantRunning(0, "a b c x")
		// Task y must wait for x, even though tasks of another service keep writing to the volume.
		m.assign(dataTask("b", "web", run), next, dataTask("x", "other", stop), dataTask("y", "other", run))
		m.wantRunning(stopDelay/2, "a b c x")
		m.wantRunning(stopDelay, "b c y")
	})
}

func TestLaterWritersDoNotStarveWaitingTask(t *testing.T) {
	withSlowStop(t, func(m *machine) {
		const run, stop = lifecycle.Running, lifecycle.Shutdown
		logs := volumeMount("logs", "")
		logs.Target = "/logs"
		both := writerTask("b", "both", run, volumeMount("data", ""), logs)
		m.assign(dataTask("a", "db", run))
		m.assign(both)
		m.wantRunning(stopDelay/2, "a")
		m.assign(both, writerTask("c", "job", run, logs))
		m.assign(both, writerTask("c", "job", stop, logs))
		m.wantRunning(stopDelay*3/4, "b c")
	})
}
