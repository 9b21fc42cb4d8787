package containerd

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/worker/executor/confinement"
)

// unifiedRoot returns the cgroup v2 mount point. On a host that also has v1 the v2 hierarchy has no controllers, which
// does not matter here.
func unifiedRoot(t *testing.T) string {
	t.Helper()
	for _, path := range []string{cgroupRoot, filepath.Join(cgroupRoot, "unified")} {
		var st unix.Statfs_t
		if unix.Statfs(path, &st) == nil && st.Type == unix.CGROUP2_SUPER_MAGIC {
			return path
		}
	}
	t.Skip("needs cgroup v2")
	return ""
}

// TestOrphansAreKilledWithCgroupV2 checks that processes lost by containerd are found and killed under
// cgroup v2. This includes cgroups that the task created and processes that fork while being
// killed.
func TestOrphansAreKilledWithCgroupV2(t *testing.T) {
	needs.Root(t, "cgroups")
	root := unifiedRoot(t)
	parent := "/muster-test-orphans-" + strconv.Itoa(os.Getpid())
	x := &Executor{
		cfg:  Config{CgroupParent: parent, RunDir: t.TempDir(), Namespace: Namespace, Log: slog.New(slog.DiscardHandler)},
		host: host{cgroups: root, Machine: confinement.Machine{Unified: true}},
	}
	outer := filepath.Join(root, parent, "task")
	inner := filepath.Join(outer, "own", "deeper")
	if err := os.MkdirAll(inner, 0o755); err != nil {
		t.Fatal(err)
	}
	var started []*exec.Cmd
	for dir, script := range map[string]string{
		outer: "exec unshare --pid --fork --kill-child sleep 1000",
		inner: "while :; do sleep 1000 & sleep 0.001; done",
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "echo $$ > "+dir+"/cgroup.procs; echo; "+script)
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		started = append(started, cmd)
	}
	var main uint32
	for main == 0 { // wait for unshare to fork
		if t.Context().Err() != nil {
			t.Fatal("no main process")
		}
		main = x.orphanPid("task")
	}
	if name := readFile("/proc/" + strconv.Itoa(int(main)) + "/comm"); name != "sleep\n" && name != "unshare\n" {
		t.Errorf("the main process is %q", name)
	}
	if x.orphanPid("other") != 0 {
		t.Error("a task without a cgroup has a main process")
	}
	if err := x.endOrphans("task"); err != nil {
		t.Error(err)
	}
	for _, cmd := range started {
		if err := cmd.Wait(); err == nil {
			t.Error("the process exited normally, want it killed")
		}
	}
	if exists(outer) {
		t.Errorf("%s is left", outer)
	}
	if err := x.RemoveCgroups(); err != nil || exists(filepath.Join(root, parent)) {
		t.Errorf("the parent cgroup was not removed: %v", err)
	}
}
