package state

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/internal/seal"
	"github.com/muster/muster/internal/sealdb"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

var keys = seal.NewKeyring(seal.NewKey())

func open(t *testing.T, path string) *DB {
	t.Helper()
	db, err := Open(path, keys)
	if err != nil {
		t.Fatal(err)
	}
	return db
}

func assigned(id string, desiredIndex uint64) *dispatchpb.TaskAssignment {
	return &dispatchpb.TaskAssignment{
		Task:    &clusterpb.Task{Id: id, DesiredIndex: desiredIndex},
		Sources: []*dispatchpb.ImageSource{{Image: "web", Digest: "sha256:1", Addrs: []string{"n2:2377"}}},
	}
}

func TestSurvivesReopening(t *testing.T) {
	path := filepath.Join(t.TempDir(), "worker.db")
	db := open(t, path)
	steps := []*dispatchpb.Assignments{
		{
			Full:     true,
			Tasks:    []*dispatchpb.TaskAssignment{assigned("a", 0), assigned("b", 0)},
			Peers:    []*dispatchpb.Peer{{Id: "n1"}, {Id: "n2"}},
			Ports:    []*dispatchpb.MeshPort{{Protocol: 1, Published: 80}, {Protocol: 1, Published: 9000}},
			Services: []*dispatchpb.MeshService{{ServiceId: "web", NetworkId: "x1"}, {ServiceId: "web", NetworkId: "x2"}},
			Settings: &dispatchpb.Settings{SelfIndex: 1},
		},
		{
			Tasks: []*dispatchpb.TaskAssignment{assigned("b", 7), assigned("c", 0)}, GoneTasks: []string{"a"},
			GonePeers: []string{"n1"},
			Ports:     []*dispatchpb.MeshPort{{Protocol: 1, Published: 80, ServiceId: "web"}},
			GonePorts: []*dispatchpb.MeshPort{{Protocol: 1, Published: 9000}},
			Services:  []*dispatchpb.MeshService{{ServiceId: "web", NetworkId: "x1", Name: "web"}}, GoneServices: []*dispatchpb.MeshService{{ServiceId: "web", NetworkId: "x2"}},
			Settings: &dispatchpb.Settings{SelfIndex: 2},
		},
	}
	for _, a := range steps {
		if err := db.Apply(a); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"b", "c"} {
		if err := db.SaveStatus(id, &clusterpb.TaskStatus{State: lifecycle.Running}); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Forget("c"); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}

	db = open(t, path)
	defer func() { _ = db.Close() }()
	got, err := db.Load()
	if err != nil {
		t.Fatal(err)
	}
	want := &Saved{
		Tasks:    map[string]*dispatchpb.TaskAssignment{"b": assigned("b", 7)},
		Statuses: map[string]*clusterpb.TaskStatus{"b": {State: lifecycle.Running}},
		Peers:    []*dispatchpb.Peer{{Id: "n2"}},
		Ports:    []*dispatchpb.MeshPort{{Protocol: 1, Published: 80, ServiceId: "web"}},
		Services: []*dispatchpb.MeshService{{ServiceId: "web", NetworkId: "x1", Name: "web"}},
		Settings: &dispatchpb.Settings{SelfIndex: 2},
	}
	if d := cmp.Diff(want, got, protocmp.Transform()); d != "" {
		t.Errorf("loaded state (-want +got):\n%s", d)
	}

	// A full set replaces all previous state.
	if err := db.Apply(&dispatchpb.Assignments{Full: true, Tasks: []*dispatchpb.TaskAssignment{assigned("z", 0)}}); err != nil {
		t.Fatal(err)
	}
	if got, err = db.Load(); err != nil {
		t.Fatal(err)
	}
	if len(got.Tasks) != 1 || len(got.Peers)+len(got.Ports)+len(got.Services) != 0 {
		t.Errorf("after a full set: %d tasks, %d peers, %d ports, %d services, want one task", len(got.Tasks), len(got.Peers), len(got.Ports), len(got.Services))
	}
}

func TestOpenErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "worker.db")
	db := open(t, path)
	if _, err := Open(path, keys); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("open a file in use: %v, want failed precondition", err)
	}
	err := db.file.Update(func(tx *sealdb.Tx) error {
		return tx.Put(bucketMeta, keyFormat, []byte{0, 0, 0, 99})
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path, keys); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("open a newer format: %v, want failed precondition", err)
	}
}

func TestDamagedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "worker.db")
	db := open(t, path)
	if err := errors.Join(db.Apply(&dispatchpb.Assignments{Full: true, Tasks: []*dispatchpb.TaskAssignment{assigned("a", 0)}}), db.Close()); err != nil {
		t.Fatal(err)
	}
	intact, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	garbled := func(from, to int) []byte {
		b := slices.Clone(intact)
		for i := from; i < min(to, len(b)); i++ {
			b[i] = 0xA5
		}
		return b
	}
	page := os.Getpagesize()
	tests := map[string][]byte{
		"cut off in the first page": intact[:100],
		"cut off later":             intact[:2*page],
		"garbled header":            garbled(0, 2*page),
		"garbled pages":             garbled(2*page, len(intact)),
	}
	for name, content := range tests {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			db, err := Open(path, keys)
			if err == nil {
				_ = db.Close()
			}
			if !errdefs.IsDataLoss(err) || !strings.Contains(err.Error(), "remove it") {
				t.Errorf("Open = %v, want data loss and a remedy", err)
			}
		})
	}
	if _, err := Open(filepath.Join(t.TempDir(), "none", "worker.db"), keys); err == nil || errdefs.IsDataLoss(err) {
		t.Errorf("a file that cannot be opened: %v", err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := open(t, path).Close(); err != nil { // left empty by a full disk
		t.Error(err)
	}
}

// TestEmptyDeltaIsNotWritten closes the file, so that every write fails.
func TestEmptyDeltaIsNotWritten(t *testing.T) {
	settings := &dispatchpb.Settings{SelfIndex: 1}
	for delta, want := range map[*dispatchpb.Assignments]bool{
		{Index: 2, Base: 1, LowWaterMark: 1, Settings: settings}: false,
		{Full: true, Settings: settings}:                         true,
		{GoneTasks: []string{"a"}, Settings: settings}:           true,
		{Settings: &dispatchpb.Settings{SelfIndex: 2}}:           true,
	} {
		db := open(t, filepath.Join(t.TempDir(), "worker.db"))
		if err := errors.Join(db.Apply(&dispatchpb.Assignments{Full: true, Settings: settings}), db.Close()); err != nil {
			t.Fatal(err)
		}
		if written := db.Apply(delta) != nil; written != want {
			t.Errorf("%v: written = %t, want %t", delta, written, want)
		}
	}
}
