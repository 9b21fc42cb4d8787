package data

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/cgroups/v3"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/internal/host/cgroup"
)

// slowToCopy keeps changing a large file, so that a freeze lasts long enough to be interrupted.
const slowToCopy = "trap exit TERM; yes | head -c 30000000 >/d/big; while :; do echo >>/d/big; sleep 0.02; done"

// frozenWriter interrupts the snapshots of the volume "data" while a container is frozen.
type frozenWriter struct {
	*nodes.Node
	t      *testing.T
	cgroup cgroup.Freezer
}

func newFrozenWriter(t *testing.T, n *nodes.Node, containerID string) frozenWriter {
	t.Helper()
	return frozenWriter{n, t, cgroup.FreezerOf("/sys/fs/cgroup", n.Cgroup()+"/"+strings.TrimSpace(containerID), cgroups.Mode() == cgroups.Unified)}
}

func (w frozenWriter) isFrozen() bool {
	frozen, _ := w.cgroup.Frozen()
	return frozen
}

func (w frozenWriter) awaitThaw() {
	w.t.Helper()
	nodes.Eventually(w.t, "the writer to thaw", time.Minute, func() error {
		if w.isFrozen() {
			return errors.New("it is frozen")
		}
		return nil
	})
}

func (w frozenWriter) background(args ...string) chan nodes.Result {
	done := make(chan nodes.Result, 1)
	go func() {
		result, err := w.Run(w.MusterCommand(w.t.Context(), args...))
		if err != nil {
			result = nodes.Result{Stderr: err.Error(), Exit: -1}
		}
		done <- result
	}()
	return done
}

// stopDaemonInFreeze starts a snapshot, and returns when the writer is frozen and the daemon has received SIGSTOP.
func (w frozenWriter) stopDaemonInFreeze(limit string) (daemon, guard int, snapshot chan nodes.Result) {
	w.t.Helper()
	p, err := w.Process("muster", "daemon")
	if err != nil {
		w.t.Fatal(err)
	}
	nodes.Eventually(w.t, "a freeze", 2*time.Minute, func() error {
		snapshot = w.background("volume", "snapshot", "create", "--max-pause", limit, "data")
		for len(snapshot) == 0 && !w.isFrozen() {
			time.Sleep(time.Millisecond)
		}
		w.signal(syscall.SIGSTOP, p.PID)
		if g, err := w.Process("muster", "freeze-guard"); err == nil && hasInputWriter(g.PID, p.PID) && w.isFrozen() {
			guard = g.PID
			return nil
		}
		w.signal(syscall.SIGCONT, p.PID)
		return fmt.Errorf("the snapshot finished first: %+v", <-snapshot)
	})
	return p.PID, guard, snapshot
}

// hasInputWriter reports whether a parent still has the pipe to its child's standard input open.
func hasInputWriter(child, parent int) bool {
	pipe, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/0", child))
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", parent))
	for _, file := range files {
		if target, err := os.Readlink(file); err == nil && target == pipe {
			return true
		}
	}
	return false
}

func (w frozenWriter) signal(sig syscall.Signal, pid int) {
	w.t.Helper()
	if err := syscall.Kill(pid, sig); err != nil {
		w.t.Fatal(err)
	}
}

// during starts commands in a freeze that lasts for the given time. They and the snapshot must succeed.
func (w frozenWriter) during(pause time.Duration, commands ...string) {
	w.t.Helper()
	daemon, guard, snapshot := w.stopDaemonInFreeze("5m")
	w.signal(syscall.SIGSTOP, guard)
	w.signal(syscall.SIGCONT, daemon)
	results := map[string]chan nodes.Result{"snapshot": snapshot}
	for _, command := range commands {
		results[command] = w.background(strings.Fields(command)...)
	}
	time.Sleep(pause)
	w.signal(syscall.SIGCONT, guard)
	for command, done := range results {
		if result := <-done; result.Exit != 0 {
			w.t.Errorf("%s, with %q: %+v", command, commands, result)
		}
	}
}

func expectSnapshotError(t *testing.T, result nodes.Result, want string) {
	t.Helper()
	if result.Exit == 0 || !strings.Contains(result.Stderr, want) {
		t.Errorf("got %+v, want an error with %q", result, want)
	}
}

func startFrozenWriter(t *testing.T, options ...string) frozenWriter {
	t.Helper()
	rack := nodes.New(t, 1)
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:1"))
	args := append([]string{"run", "-d", "--name", "db", "--network", "none", "-v", "data:/d"}, options...)
	return newFrozenWriter(t, rack.Nodes[0], rack.Nodes[0].MustMuster(append(args, "busybox:1", "sh", "-c", slowToCopy)...))
}

// TestFreezeEndsWithoutDaemon stops or kills the daemon, the guard and both during a freeze.
func TestFreezeEndsWithoutDaemon(t *testing.T) {
	t.Parallel()
	w := startFrozenWriter(t, "-l", "muster.snapshot.pre=mkdir /locked", "-l", "muster.snapshot.post=rmdir /locked")

	daemon, _, snapshot := w.stopDaemonInFreeze("2s")
	w.awaitThaw()
	w.signal(syscall.SIGCONT, daemon)
	expectSnapshotError(t, <-snapshot, "pause limit of 2s")

	for sig, want := range map[syscall.Signal]string{syscall.SIGKILL: "thawed early", syscall.SIGTERM: "did not stay frozen"} {
		daemon, guard, snapshot := w.stopDaemonInFreeze("5m")
		if w.signal(sig, guard); sig == syscall.SIGTERM {
			w.awaitThaw()
		}
		w.signal(syscall.SIGCONT, daemon)
		expectSnapshotError(t, <-snapshot, want)
		w.awaitThaw()
	}

	for _, withGuard := range []bool{false, true} {
		if _, guard, _ := w.stopDaemonInFreeze("5m"); withGuard {
			w.signal(syscall.SIGKILL, guard)
		}
		if w.KillDaemon(); !withGuard {
			w.awaitThaw()
		}
		w.Start()
		nodes.Eventually(t, "the next daemon to run the post hook", time.Minute, func() error {
			if result := w.Muster("exec", "db", "test", "!", "-e", "/locked"); result.Exit != 0 {
				return fmt.Errorf("%+v", result)
			}
			return nil
		})
	}
}

func TestFreezeDelaysContainerCommands(t *testing.T) {
	t.Parallel()
	w := startFrozenWriter(t)
	w.during(time.Second, "exec db true", "volume snapshot create --name concurrent data")
	w.during(time.Second, "pause db")
	if w.MustMuster("volume", "snapshot", "create", "data"); !w.isFrozen() {
		t.Error("a snapshot thawed a paused container")
	}
	w.MustMuster("unpause", "db")
	w.during(time.Second, "container restart db")
	w.during(time.Second, "kill db")
	w.MustMuster("volume", "snapshot", "create", "data")
}

const hookedPod = `
apiVersion: v1
kind: Pod
metadata:
  name: db
  annotations:
    muster.snapshot.pre: echo dump-of-$NAME >/d/dump; until [ -e /writing ]; do sleep 0.1; done
    muster.snapshot.post: touch /done
    muster.snapshot.container: side
spec:
  volumes: [{name: d, persistentVolumeClaim: {claimName: pod}}]
  containers:
  - {name: app, image: "busybox:1", command: [sleep, inf]}
  - name: side
    image: busybox:1
    env: [{name: NAME, value: default_pod}]
    volumeMounts: [{name: d, mountPath: /d}]
    workingDir: /d
    command:
    - sh
    - -c
    - |
      yes | head -c 20000000 | tee a >b
      until [ -e dump ]; do sleep 0.1; done
      touch /writing
      until [ -e /done ]; do echo >>a; echo >>b; done
      sleep inf
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: pod}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`

const hookedProject = `
services:
  db:
    image: busybox:1
    command: sleep inf
    volumes: ["db:/d"]
    labels:
      muster.snapshot.pre: echo dump-of-%s_db >/d/dump
      muster.snapshot.post: '["rm", "/d/dump"]'
      muster.snapshot.freeze: "false"
volumes: {db: {}}`

// TestFreezeInCluster checks that a freeze does not disturb a task, and that every interface has hooks.
func TestFreezeInCluster(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1, kubectl.Flag)
	n := c.Nodes[0]
	c.Load(pack.Busybox("busybox:1"))
	k := kubectl.New(t, n)
	k.Apply(hookedPod)
	for name, command := range map[string]string{"stack": "stack deploy -d -c %s stack", "project": "compose -p project -f %s up -d"} {
		file := filepath.Join(t.TempDir(), "compose.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, hookedProject, name), 0o600); err != nil {
			t.Fatal(err)
		}
		n.MustMuster(strings.Fields(fmt.Sprintf(command, file))...)
	}

	n.MustMuster("service", "create", "-d", "--name", "web", "--mount", "source=data,target=/d",
		"--health-cmd", "true", "--health-interval", "500ms", "--health-retries", "1", "busybox:1", "sh", "-c", slowToCopy)
	c.AwaitRunning("web", 1)
	task := c.Running(n, "web")[0].ID
	n.MustMuster("exec", task, "touch", "/first-run")
	newFrozenWriter(t, n, task).during(2*time.Second, "exec web true")
	n.MustMuster("exec", task, "ls", "/first-run")
	n.MustMuster("service", "rm", "web")

	c.AwaitRunning("stack_db", 1)
	k.Must("wait", "--for=condition=Ready", "--timeout=2m", "pod/db")
	for volume, frozen := range map[string]bool{"stack_db": false, "project_db": false, "default_pod": true} {
		n.MustMuster("volume", "snapshot", "create", "--name", "s", volume)
		if pause := n.MustMuster("volume", "snapshot", "ls", "--format", "{{.Pause}}", volume); (pause != "0s\n") != frozen {
			t.Errorf("%s: the pause is %s", volume, pause)
		}
		n.MustMuster("volume", "snapshot", "restore", "--to", "copy-"+volume, volume, "s")
		if dump, err := os.ReadFile(filepath.Join(n.StateDir(), "volumes", "copy-"+volume, "_data/dump")); string(dump) != "dump-of-"+volume+"\n" {
			t.Errorf("%s: the dump is %q, %v", volume, dump, err)
		}
	}
	n.MustMuster("exec", "stack_db", "test", "!", "-e", "/d/dump")
	const difference = "echo $(($(wc -c </d/a) - $(wc -c </d/b)))"
	if lead := n.MustMuster("run", "--rm", "-v", "copy-default_pod:/d:ro", "busybox:1", "sh", "-c", difference); lead != "0\n" && lead != "1\n" {
		t.Errorf("the files of the pod's second container are not from one instant: their sizes differ by %s", lead)
	}

	n.MustMuster("run", "-d", "-v", "bad:/d", "-l", "muster.snapshot.pre=seq 5000; echo no such table; exit 3", "busybox:1", "sleep", "inf")
	expectSnapshotError(t, n.Muster("volume", "snapshot", "create", "bad"), "5000 no such table")
	if list := n.MustMuster("volume", "snapshot", "ls", "-q", "bad"); list != "" {
		t.Errorf("a failed hook left the snapshot %s", list)
	}
	expectSnapshotError(t, n.Muster("run", "-l", "muster.snapshot.freeze=no", "busybox:1"), "use true or false")
	expectSnapshotError(t, n.Muster("service", "create", "-d", "--container-label", "muster.snapshot.before=x", "busybox:1"), "use muster.snapshot.pre")
	expectSnapshotError(t, n.Muster("service", "create", "-d", "--label", "muster.snapshot.pre=x", "busybox:1"), "--container-label")
	expectSnapshotError(t, k.Run("", "annotate", "pod", "db", "muster.snapshot.timeout=1m"), "may not change")
	expectSnapshotError(t, k.Run(strings.NewReplacer("name: db", "name: b", "container: side", "container: x").Replace(hookedPod), "apply", "-f-"), "not a container")
}
