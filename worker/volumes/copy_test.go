package volumes

import (
	"os"
	"path/filepath"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

func TestOnlyWritableMountsMarkVolumeAsWritten(t *testing.T) {
	s := New(t.TempDir())
	m := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}}
	reported := func(_ string, err error) *clusterpb.NodeVolume {
		t.Helper()
		stored, errList := s.Held()
		if err != nil || errList != nil || len(stored) != 1 {
			t.Fatal(err, errList, stored)
		}
		return stored[0]
	}
	read := reported(s.ReadOnlyVolume(t.Context(), "reader", 0, m))
	written := reported(s.Volume(t.Context(), "writer", 0, m))
	readAgain := reported(s.ReadOnlyVolume(t.Context(), "reader2", 0, m))
	if volume.HasData(read) || !volume.HasData(written) || !readAgain.GetUsedAt().AsTime().Equal(written.GetUsedAt().AsTime()) {
		t.Errorf("after a reader %v, after a writer %v, after another reader %v", read, written, readAgain)
	}
	if !read.GetCreatedAt().AsTime().Equal(written.GetCreatedAt().AsTime()) {
		t.Error("the copy's creation time changed")
	}
}

func TestMissingCopyIsNotCreatedAgain(t *testing.T) {
	dir := t.TempDir()
	s := New(dir)
	m := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}}
	expect := func(stage string, ok bool) {
		t.Helper()
		if _, err := s.Volume(t.Context(), "writer", 0, m); (err == nil) != ok {
			t.Fatalf("%s: %v", stage, err)
		}
	}
	order := func(c *clusterpb.VolumeCopy) {
		t.Helper()
		if err := s.Order([]*clusterpb.Volume{{Spec: m.GetVolume(), Copies: []*clusterpb.VolumeCopy{c}}}); err != nil {
			t.Fatal(err)
		}
	}
	expect("at first", true)
	if _, err := s.Held(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "data")); err != nil {
		t.Fatal(err)
	}
	expect("before the loss is reported", false)
	order(&clusterpb.VolumeCopy{Missing: true})
	expect("while it is missing", false)
	order(&clusterpb.VolumeCopy{Missing: true, Superseded: true})
	expect("after it was superseded", true)
}

// A container mounts its volumes when it is created. A written copy would keep the restore away from the node.
func TestVolumeIsNotCreatedDuringItsRestore(t *testing.T) {
	s := New(t.TempDir())
	m := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}}
	ensureLocal(t, s, m.GetVolume())
	must(t, s.Order([]*clusterpb.Volume{{Spec: m.GetVolume(), Restore: &clusterpb.VolumeRestore{Phase: volume.RestorePending}}}))
	if _, err := s.Volume(t.Context(), "writer", 0, m); err == nil || volume.HasData(s.named("data").report()) {
		t.Errorf("the mount returned %v, and left %v", err, s.named("data").report())
	}
}
