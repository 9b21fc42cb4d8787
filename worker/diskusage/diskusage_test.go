package diskusage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/volumes"
)

type containerList []*standalonepb.Container

func (l containerList) List() []*standalonepb.Container { return l }

func TestStandaloneItemsHaveNameAndActivity(t *testing.T) {
	for state, active := range map[standalonepb.State]bool{
		standalonepb.State_STATE_CREATED: false, standalonepb.State_STATE_RUNNING: true,
		standalonepb.State_STATE_PAUSED: true, standalonepb.State_STATE_EXITED: false,
	} {
		s := Server{StateDir: t.TempDir(), Standalone: containerList{{Id: "a", Name: "box", State: state}}}
		for _, id := range []string{"a", "task"} {
			if err := os.MkdirAll(tasklog.TaskDir(s.StateDir, id), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		items, err := s.measure(t.Context(), systempb.Kind_KIND_LOG)
		if err != nil || len(items) != 2 {
			t.Fatalf("got %v, %v; want two items", items, err)
		}
		if !slices.Equal(items[0].GetNames(), []string{"box"}) || items[0].GetActive() != active || items[1].GetNames() != nil {
			t.Errorf("%s: got %v, want box with active = %t, and an unnamed task", state, items, active)
		}
	}
}

func TestHiddenCopiesCountTowardsTheirVolume(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a/volume.json", "a/_data/f", ".captures/a/snapshots/1/_data/f", ".standby/b/f"} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("{}"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	items, err := Server{Volumes: volumes.New(dir)}.measureVolumes(t.Context())
	if err != nil || len(items) != 2 || items[0].GetSizeBytes() != 2*items[1].GetSizeBytes() || items[0].GetActive() || !items[1].GetActive() {
		t.Errorf("got %v, %v; want an unused volume with two files, and an active standby with one", items, err)
	}
}
