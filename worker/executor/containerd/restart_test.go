package containerd_test

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// TestRestartWithChangedVolumes runs a container that changes its volumes, and then restarts it.
func TestRestartWithChangedVolumes(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	for _, tt := range []struct{ first, second, want string }{
		{"touch /pod/key; chmod 700 /pod/key /pod", "stat -c %a /pod/key", "700\n"},
		{"touch /volume/key; chmod 700 /volume/key /volume", "stat -c %a /volume/key", "700\n"},
		{"rmdir /pod/part; mkdir -p /pod/part/new", "ls /part", "new\n"},
		{"truncate -s 1G /etc/hosts", "head -c 9 /etc/hosts; find /etc/hosts -size +9", "127.0.0.1"},
	} {
		one := task(box, tt.first, func(s *clusterpb.TaskSpec) {
			s.FsGroup = new(uint32(2000))
			pod.Main(s).Mounts = []*clusterpb.Mount{
				{Target: "/pod", Source: &clusterpb.Mount_Pod{Pod: &clusterpb.PodMount{Name: "d"}}},
				{Target: "/part", Source: &clusterpb.Mount_Pod{Pod: &clusterpb.PodMount{Name: "d", Subpath: "part"}}},
				{Target: "/volume", Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{NoCopy: true}}},
			}
		})
		n.output(t, one)
		if err := n.Reset(t.Context(), one.GetId()); err != nil {
			t.Fatal(err)
		}
		n.open(t)
		pod.Main(one.GetSpec()).Args = []string{tt.second}
		if got := n.output(t, one); got != tt.want {
			t.Errorf("after %q: got %q, want %q", tt.first, got, tt.want)
		}
	}
}
