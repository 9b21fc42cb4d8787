package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/host/cgroup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor/confinement"
	"github.com/muster/muster/worker/images"
)

// withFakeCgroups returns an executor on a fake cgroup v2 hierarchy with the given cgroups.
func withFakeCgroups(t *testing.T, parent cgroup.Parent, cgroups ...string) *Executor {
	t.Helper()
	x := &Executor{cfg: Config{CgroupParent: string(parent)}, host: host{cgroups: t.TempDir(), Machine: confinement.Machine{Unified: true}}}
	for _, dir := range cgroups {
		if err := os.MkdirAll(x.host.cgroups+dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return x
}

// systemd has removed the scope of the container "new" by the time its exit is reported. The container "old" was
// started by an earlier release.
func TestOOMKillOutlivesTheScope(t *testing.T) {
	dirs := []string{"/muster/old", "/muster.slice/muster-new.slice"}
	x := withFakeCgroups(t, cgroup.DefaultSlice, dirs...)
	for _, dir := range dirs {
		if err := os.WriteFile(filepath.Join(x.host.cgroups, dir, "memory.events"), []byte("oom_kill 1\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for id, want := range map[string]bool{"old": true, "new": true, "other": false} {
		if got := x.oomKilled(id); got != want {
			t.Errorf("%s was OOM-killed: %t", id, got)
		}
	}
	if got, next := x.cgroup("old"), x.nextParent("old"); got != "/muster/old" || next != cgroup.DefaultSlice {
		t.Errorf("the old container is in %s, and its next run in %s", got, next)
	}
}

func TestRemoveCgroupsAfterBuilds(t *testing.T) {
	for _, parent := range []cgroup.Parent{cgroup.DefaultPath, cgroup.DefaultSlice} {
		x := withFakeCgroups(t, parent, "/muster/buildkit/step")
		step := x.host.cgroups + "/muster/buildkit/step"
		if err := x.RemoveCgroups(); err != nil || !exists(step) {
			t.Errorf("%s, while a step runs: %v", parent, err)
		}
		if err := errors.Join(os.Remove(step), x.RemoveCgroups()); err != nil || exists(x.host.cgroups+"/muster") {
			t.Errorf("%s: the parent was not removed: %v", parent, err)
		}
	}
}

func TestStopOf(t *testing.T) {
	for _, tt := range []struct {
		own, ofImage string
		want         syscall.Signal
	}{{"", "", syscall.SIGTERM}, {"", "SIGQUIT", syscall.SIGQUIT}, {"INT", "SIGQUIT", syscall.SIGINT}, {"", "nonsense", syscall.SIGTERM}} {
		img := new(images.Image)
		img.Config.StopSignal = tt.ofImage
		main := &clusterpb.ContainerSpec{StopSignal: tt.own, StopGracePeriod: durationpb.New(time.Minute)}
		if got := stopOf(&clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{main}}}, img); got != (cgroup.Stop{Signal: tt.want, Grace: time.Minute}) {
			t.Errorf("%+v: %+v", tt, got)
		}
	}
}
