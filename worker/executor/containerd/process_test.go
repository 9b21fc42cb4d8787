package containerd

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor"
)

func TestOpenFileLimitIsLoweredToTheHosts(t *testing.T) {
	for _, tt := range []struct{ soft, hard, wantSoft, wantHard int64 }{
		{100, 200, 100, 200}, {100, 9000, 100, 4096}, {9000, 9000, 4096, 4096}, {-1, -1, 4096, 4096},
	} {
		got := rlimits([]*clusterpb.Ulimit{{Name: "nofile", Soft: tt.soft, Hard: tt.hard}}, host{files: 1024, maxFiles: 4096})[0]
		if got.Soft != uint64(tt.wantSoft) || got.Hard != uint64(tt.wantHard) {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

func TestMissingDockerSocketNamesMustersSocket(t *testing.T) {
	for _, create := range []bool{false, true} {
		if err := checkMissingSource("/var/run/docker.sock", create); !strings.Contains(fmt.Sprint(err), "/run/muster/docker.sock") {
			t.Errorf("create %t: %v", create, err)
		}
	}
}

func TestMissingBindSourcesAreReportedTogether(t *testing.T) {
	dir, container := t.TempDir(), &clusterpb.ContainerSpec{}
	for _, b := range []*clusterpb.BindMount{
		{Source: dir + "/a"}, {Source: dir}, {Source: dir + "/b"}, {Source: dir + "/created", CreateSource: true}, {Source: dir + "/c"},
	} {
		container.Mounts = append(container.Mounts, &clusterpb.Mount{Source: &clusterpb.Mount_Bind{Bind: b}})
	}
	r := executor.Request{Task: &clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{container}}}}
	_, err := new(Executor).prepareMounts(t.Context(), r, nil)
	got := strings.ReplaceAll(fmt.Sprint(err), dir, "")
	if !strings.Contains(got, "does not exist: /a;") || !strings.HasSuffix(got, "; also missing: /b, /c") {
		t.Errorf("got %q", got)
	}
}
