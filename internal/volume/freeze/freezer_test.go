package freeze

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

func TestMain(m *testing.M) {
	if slices.Contains(os.Args, guardCommand) {
		_ = runGuard(context.Background(), os.Stdin, os.Stdout)
		return
	}
	m.Run()
}

// node is a runtime whose cgroups are regular files, and whose commands are recorded.
type node struct {
	*Freezer
	containers []Container
	steps      []string
	down       atomic.Bool
}

func newNode(t *testing.T, ids ...string) *node {
	t.Helper()
	n := &node{}
	n.Freezer = &Freezer{Runtime: n, Gate: &Gate{}, Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	for _, id := range ids {
		file := filepath.Join(t.TempDir(), "freezer.state")
		must(t, os.WriteFile(file, []byte("THAWED"), 0o600))
		n.containers = append(n.containers, Container{ID: id, Name: id, Running: true, Cgroup: cgroup.Freezer(file), Settings: snapshothook.Settings{Freeze: true}})
	}
	return n
}

func (n *node) Containers(_ context.Context, id string) ([]Container, error) {
	return slices.DeleteFunc(slices.Clone(n.containers), func(c Container) bool { return pod.TaskID(c.ID) != id }), nil
}

func (n *node) Exec(ctx context.Context, id string, argv []string) (int32, string, error) {
	if n.down.Load() {
		return -1, "", errdefs.ErrUnavailable
	}
	n.steps = append(n.steps, id+":"+argv[0])
	switch argv[0] {
	case "fail":
		return 3, strings.Repeat("progress\n", 100) + "no space\n", nil
	case "hang":
		<-ctx.Done()
	}
	return 0, "waiting", ctx.Err()
}

func (n *node) step(name string) func(context.Context) error {
	return func(context.Context) error {
		n.steps = append(n.steps, name)
		return nil
	}
}

func (n *node) expectFrozen(t *testing.T, want ...string) {
	t.Helper()
	for _, c := range n.containers {
		if frozen, err := c.Cgroup.Frozen(); err != nil || frozen != slices.Contains(want, c.ID) {
			t.Errorf("%s: frozen is %v, %v", c.ID, frozen, err)
		}
	}
}

func (n *node) isOpen(id string) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	leave, err := n.Gate.Enter(ctx, id)
	if err == nil {
		leave()
	}
	return err == nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestConsistencyIsThatOfTheWorstWorkload(t *testing.T) {
	n := newNode(t, "frozen", "pod", "pod.side", "exempt")
	n.containers[1].Settings = snapshothook.Settings{Pre: []string{"dump"}}
	n.containers[2].Settings.Freeze, n.containers[3].Settings.Freeze = false, false
	for want, workloads := range map[clusterpb.Consistency][]string{
		snapshothook.Frozen: {"frozen", "stopped"}, snapshothook.Hooked: {"pod", "frozen"}, snapshothook.Unprepared: {"exempt", "pod"},
	} {
		if got, err := n.Consistency(t.Context(), workloads); got != want || err != nil {
			t.Errorf("%v: %v, %v; want %v", workloads, got, err, want)
		}
	}
}

func TestFreezeSelectsWriters(t *testing.T) {
	n := newNode(t, "paused", "exempt", "pod", "pod.side", "other")
	must(t, n.containers[0].Cgroup.Freeze())
	n.containers[1].Settings.Freeze = false
	pause, err := n.Freeze(t.Context(), []string{"pod", "paused", "exempt", "stopped", "pod"}, time.Hour, nil, func(context.Context) error {
		n.expectFrozen(t, "paused", "pod", "pod.side")
		for id, want := range map[string]bool{"paused": false, "pod.side": false, "stopped": false, "exempt": true, "other": true} {
			if n.isOpen(id) != want {
				t.Errorf("%s: the gate is open: %v", id, !want)
			}
		}
		return nil
	})
	must(t, err)
	n.expectFrozen(t, "paused")
	if metered := n.Gate.FrozenFor("pod.side"); pause == 0 || metered < pause || !n.isOpen("pod") || len(n.entries("")) > 0 {
		t.Errorf("pause %v, metered %v, journal %v", pause, metered, n.entries(""))
	}
}

func TestEarlyThawFails(t *testing.T) {
	n := newNode(t, "a")
	_, err := n.Freeze(t.Context(), []string{"a"}, time.Millisecond, nil, func(ctx context.Context) error {
		<-ctx.Done()
		n.expectFrozen(t)
		return nil
	})
	if !strings.Contains(fmt.Sprint(err), "pause limit of 1ms") {
		t.Errorf("at the limit: %v", err)
	}
	_, err = n.Freeze(t.Context(), []string{"a"}, time.Hour, nil, func(context.Context) error { return n.containers[0].Cgroup.Thaw() })
	if !strings.Contains(fmt.Sprint(err), "another process") {
		t.Errorf("after a foreign thaw: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	_, err = n.Freeze(ctx, []string{"a"}, time.Hour, nil, func(context.Context) error {
		cancel()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("after a cancellation: %v", err)
	}
	n.expectFrozen(t)
}

func TestConcurrentFreezes(t *testing.T) {
	n := newNode(t, "a", "b")
	var wg sync.WaitGroup
	for _, ids := range slices.Repeat([][]string{{"a", "b"}, {"b", "a"}}, 2) {
		wg.Go(func() {
			_, err := n.Freeze(t.Context(), ids, time.Hour, nil, func(context.Context) error {
				n.expectFrozen(t, ids...)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	n.expectFrozen(t)
}

func TestKernelFreezers(t *testing.T) {
	needs.Root(t, "cgroups")
	for root, file := range map[string]string{"/sys/fs/cgroup": "cgroup.freeze", "/sys/fs/cgroup/unified": "cgroup.freeze", "/sys/fs/cgroup/freezer": "freezer.state"} {
		t.Run(filepath.Base(root), func(t *testing.T) {
			if _, err := os.Stat(root + "/cgroup.procs"); err != nil {
				t.Skip("the host does not have this hierarchy")
			}
			dir, err := os.MkdirTemp(root, "muster-test-") //nolint:usetesting // this creates a cgroup
			must(t, err)
			defer os.Remove(dir)
			sleep := exec.Command("sleep", "600")
			must(t, sleep.Start())
			defer func() { _ = errors.Join(sleep.Process.Kill(), sleep.Wait()) }()
			must(t, os.WriteFile(dir+"/cgroup.procs", []byte(strconv.Itoa(sleep.Process.Pid)), 0))
			n := newNode(t, "a")
			n.containers[0].Cgroup = cgroup.Freezer(filepath.Join(dir, file))
			for range 2 {
				pause, err := n.Freeze(t.Context(), []string{"a"}, time.Minute, nil, func(context.Context) error {
					n.expectFrozen(t, "a")
					return nil
				})
				if err != nil || pause == 0 {
					t.Errorf("pause %v, %v", pause, err)
				}
				n.expectFrozen(t)
			}
		})
	}
}

func hooks(pre, post string) snapshothook.Settings {
	return snapshothook.Settings{Pre: []string{pre}, Post: []string{post}, Timeout: time.Minute}
}

func TestHooks(t *testing.T) {
	for _, c := range []struct{ pre, post, steps, err string }{
		{"pre", "post", "a:pre b:pre c:pre catch-up capture c:post b:post a:post", "<nil>"},
		{"fail", "post", "a:pre b:fail b:post a:post", "progress no space"},
		{"hang", "post", "a:pre b:hang b:post a:post", "pre of b was killed after 1m0s (muster.snapshot.timeout): waiting"},
		{"pre", "fail", "a:pre b:pre c:pre catch-up capture c:post b:fail a:post", "post of b exited with status 3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "a", "b", "c", "c.init")
			for i := range n.containers {
				n.containers[i].Settings = hooks("pre", "post")
			}
			n.containers[1].Settings, n.containers[3].Running = hooks(c.pre, c.post), false
			_, err := n.Freeze(t.Context(), []string{"c", "b", "a"}, time.Second, n.step("catch-up"), n.step("capture"))
			if steps := strings.Join(n.steps, " "); steps != c.steps || !strings.Contains(fmt.Sprint(err), c.err) || len(n.entries("")) > 0 {
				t.Errorf("got %q, %v; want %+v", steps, err, c)
			}
		})
	}
}

func TestPostHookWaitsForRuntime(t *testing.T) {
	for _, sameDaemon := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "a")
			n.containers[0].Settings = hooks("pre", "post")
			if sameDaemon {
				go n.RunAbandonedHooks(t.Context())
				synctest.Wait()
			}
			_, err := n.Freeze(t.Context(), []string{"a"}, time.Second, n.step("catch-up"), func(context.Context) error {
				n.down.Store(true)
				return nil
			})
			if !sameDaemon {
				go (&Freezer{Runtime: n, Dir: n.Dir, Log: n.Log}).RunAbandonedHooks(t.Context())
			}
			synctest.Wait()
			n.down.Store(false)
			time.Sleep(time.Minute)
			synctest.Wait()
			if steps := strings.Join(n.steps, " "); err == nil || steps != "a:pre catch-up a:post" {
				t.Errorf("same daemon %v: got %q, %v", sameDaemon, steps, err)
			}
		})
	}
}

func TestTimeoutExcludesFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		start := time.Now()
		ctx, cancel := WithTimeout(t.Context(), &g, "a.side", 10*time.Second)
		defer cancel()
		time.Sleep(9 * time.Second)
		open, err := g.close(ctx, "a")
		must(t, err)
		time.AfterFunc(time.Minute, open)
		<-ctx.Done()
		if took := time.Since(start); took != 70*time.Second {
			t.Errorf("the timeout took %v", took)
		}
	})
}

// TestPostHookPrecedesNextPreHook matters for locks that count, such as MongoDB's fsyncLock.
func TestPostHookPrecedesNextPreHook(t *testing.T) {
	n := newNode(t, "a")
	n.containers[0].Settings = hooks("pre", "post")
	must(t, n.writeEntry("a"+postSuffix, ""))
	_, err := n.Freeze(t.Context(), []string{"a"}, time.Second, n.step("catch-up"), n.step("capture"))
	if steps := strings.Join(n.steps, " "); err != nil || steps != "a:post a:pre catch-up capture a:post" {
		t.Errorf("got %q, %v", steps, err)
	}
}
