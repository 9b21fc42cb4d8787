package volumes

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func claimSpec(options map[string]string) *clusterpb.VolumeSpec {
	return &clusterpb.VolumeSpec{Name: "shop_data", Labels: map[string]string{kubename.OwnerLabel: "persistentvolumeclaims/data"}, Options: options}
}

func TestOnlyClaimsAreWritableByAnyUser(t *testing.T) {
	s := New(t.TempDir())
	defined := &clusterpb.VolumeSpec{Name: "defined", Labels: claimSpec(nil).GetLabels()}
	s.orders = map[string]*clusterpb.Volume{"defined": {Spec: &clusterpb.VolumeSpec{Name: "defined"}}}
	for spec, want := range map[*clusterpb.VolumeSpec]bool{claimSpec(nil): true, defined: true, {Name: "plain"}: false} {
		v := s.named(spec.GetName())
		if _, err := s.ensure(v, spec); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(v.data()); err != nil || (info.Mode().Perm() == 0o777) != want {
			t.Errorf("volume %s: %v, %v", spec.GetName(), info, err)
		}
	}
}

func TestHostDirectoryIsCreatedOnlyOnFirstUse(t *testing.T) {
	s, host := New(t.TempDir()), filepath.Join(t.TempDir(), "a", "b")
	spec := claimSpec(map[string]string{"type": kubename.DirectoryType, "device": host})
	v := s.named(spec.GetName())
	if _, err := s.ensure(v, spec); err == nil || exists(string(v)) {
		t.Fatalf("a node without the directory got a copy: %v", err)
	}
	spec.Labels[kubename.CreateLabel] = "true"
	for _, want := range []bool{true, false} {
		if _, err := s.ensure(v, spec); err != nil || exists(host) != want {
			t.Fatalf("want the directory: %t, error: %v", want, err)
		}
		_ = os.Remove(host)
	}
}

// A pod's mount has no options, and its storage is recorded before the node creates the volume.
func TestFirstPodWritesToTheHostDirectory(t *testing.T) {
	s, host := New(t.TempDir()), t.TempDir()
	s.orders = map[string]*clusterpb.Volume{"shop_data": {Spec: claimSpec(map[string]string{"type": kubename.DirectoryType, "device": host, "o": "bind"})}}
	u := newUser(s, "task", "db", []*clusterpb.ContainerSpec{{Mounts: []*clusterpb.Mount{
		{Target: "/data", Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: claimSpec(nil)}}},
	}}})
	if len(u.Writes) != 1 || !slices.Contains(u.Writes[0].Paths, host) {
		t.Errorf("the pod writes to %v, want %s", u.Writes, host)
	}
}
