package volumes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/worker/volumes/internal/swap"
)

// TestDamagedVolumeIsStillReported checks that a damaged volume is still reported. Otherwise its task
// would start empty on another node.
func TestDamagedVolumeIsStillReported(t *testing.T) {
	s := open(t)
	acquireVolume(t, s, "a", 0, named("data"))
	write(t, s.dir, "data/volume.json", "{")
	write(t, s.dir, "stray", "")
	if stored, err := s.Held(); err != nil || len(stored) != 1 || stored[0].GetSpec().GetName() != "data" {
		t.Errorf("held are %v, %v", stored, err)
	}
}

func TestIsEmpty(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "placed", "")
	must(t, os.Mkdir(filepath.Join(dir, completeCopy), 0o700))
	if is, err := IsEmpty(dir); !is || err != nil {
		t.Errorf("with a part of the image's files in place: %t, %v", is, err)
	}
	if is, err := IsEmpty(filepath.Join(dir, "placed")); is || err != nil {
		t.Errorf("a subpath that is a file: %t, %v", is, err)
	}
}

func TestSweepRemovesOnlyDraftsOfEarlierDaemon(t *testing.T) {
	before := New(t.TempDir())
	s := New(before.dir)
	left, errLeft := before.draft(nil, nil)
	own, errOwn := s.draft(nil, nil)
	must(t, errLeft, errOwn)
	if s.sweep(); exists(string(left)) || !exists(string(own)) {
		t.Errorf("the old draft exists: %t, the new draft: %t", exists(string(left)), exists(string(own)))
	}
}

// TestVolumesInUseAreProtected checks that a node protects volumes in use by tasks, regardless of
// the managers' state.
func TestVolumesInUseAreProtected(t *testing.T) {
	s := open(t)
	server := Server{Store: s}
	acquireVolume(t, s, "a", 0, named("data"))
	next, err := s.draft(nil, nil)
	must(t, err)
	if err := s.install(t.Context(), swap.Request{Replace: true}, map[string]directory{"data": next}); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("restore while a task uses the volume: %v", err)
	}
	release(t, s, "a")
	err = server.read("data", false, func(string) error {
		acquireVolume(t, s, "b", 0, named("data"))
		release(t, s, "b")
		return nil
	})
	if !errdefs.IsFailedPrecondition(err) {
		t.Errorf("a task started and exited during a copy: %v", err)
	}
}

func TestDamagedSpecNamesWorkingRemedy(t *testing.T) {
	s := open(t)
	write(t, acquireVolume(t, s, "a", 0, named("data")), "rows", "kept")
	for _, damaged := range []string{"", `{"name":"da`} {
		write(t, s.dir, "data/volume.json", damaged)
		_, errMount := s.Volume(t.Context(), "b", 0, named("data"))
		for _, err := range []error{errMount, Server{Store: s}.check("data", true)} {
			if err == nil || !strings.Contains(err.Error(), "replace the file's content with {}") {
				t.Errorf("with volume.json %q: %v", damaged, err)
			}
		}
	}
	write(t, s.dir, "data/volume.json", "{}")
	if got := read(t, acquireVolume(t, s, "b", 0, named("data")), "rows"); got != "kept" {
		t.Errorf("after the repair, the file contains %q", got)
	}
}
