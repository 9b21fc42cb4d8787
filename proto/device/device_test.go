package device

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestMayHave(t *testing.T) {
	listed := []string{"/dev/dri-x", "/dev/dri/card0", "/dev/kvm", "/dev/pts/", "nvidia.com/gpu=0"}
	for name, want := range map[string]bool{
		"/dev/kvm": true, "/dev/dri": true, "/dev/pts": true, "/dev/pts/7": true, "nvidia.com/gpu=0": true,
		"/dev/a": false, "/dev/kv": false, "/dev/kvm2": false, "/dev/dri/card1": false, "/dev/ptsx": false, "nvidia.com/gpu=1": false,
	} {
		if got := mayHave(listed, name); got != want {
			t.Errorf("%s: %t, want %t", name, got, want)
		}
		if !mayHave(nil, name) {
			t.Errorf("%s is ruled out on a node that reports no devices", name)
		}
	}
}

func TestIsCDI(t *testing.T) {
	for name, want := range map[string]bool{
		"nvidia.com/gpu=0:1": true, "a/b=c": true, "nvidia.com/gpu": false, "gpu=0": false, "/dev/a=b": false, "": false,
	} {
		if got := IsCDI(name); got != want {
			t.Errorf("%q: %t, want %t", name, got, want)
		}
	}
}

func TestReserved(t *testing.T) {
	got := Reserved(&clusterpb.Task{Generic: []*clusterpb.GenericResource{
		{Kind: "amd.com/gpu", Names: []string{"1"}},
		{Kind: "serial", Names: []string{"/dev/ttyUSB0"}},
		{Kind: "ssd", Names: []string{"disk1"}},
		{Kind: "example.com/licence", Amount: 2},
	}})
	if want := []string{"amd.com/gpu=1", "/dev/ttyUSB0"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
