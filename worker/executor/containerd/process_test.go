package containerd

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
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
