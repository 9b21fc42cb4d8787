package testrun

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

func TestBindMountsCannotChangeTheHost(t *testing.T) {
	dir, run := t.TempDir(), t.TempDir()
	file, pipe := filepath.Join(dir, "my.cnf"), filepath.Join(run, "pipe")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	bind := func(target, source string, readOnly bool) *clusterpb.Mount {
		return &clusterpb.Mount{Target: target, ReadOnly: readOnly, Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: source, CreateSource: true}}}
	}
	spec := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Mounts: []*clusterpb.Mount{
		bind("/file", file, false), bind("/config", dir, true), bind("/data", dir, false), bind("/pipe", pipe, true),
		bind("/run", run, true), bind("/var", filepath.Dir(run), true),
	}}}}
	empty, err := isolateMounts(spec, nil)
	if err != nil || !slices.Equal(empty, []string{"/data", "/pipe", "/run", "/var"}) {
		t.Errorf("the empty mounts are %v, %v", empty, err)
	}
	for _, m := range pod.Mounts(spec) {
		if m.GetBind() != nil && (!m.GetReadOnly() || slices.Contains(empty, m.GetTarget())) {
			t.Errorf("the task can reach the host through %v", m)
		}
	}
	pod.Main(spec).Mounts = []*clusterpb.Mount{bind("/missing", filepath.Join(dir, "missing"), false)}
	if _, err := isolateMounts(spec, nil); err == nil {
		t.Error("a missing source was accepted")
	}
}
