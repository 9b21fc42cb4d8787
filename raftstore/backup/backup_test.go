package backup_test

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"

	archive "github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

var update = flag.Bool("update", false, "write the golden archive if it is missing")

var origin = backup.Origin{Time: storetest.Start(), Hostname: "m1", MusterVersion: "0.1.0"}

// smallState is the state in the golden archive.
func smallState(t testing.TB) *state.State {
	t.Helper()
	return storetest.State(t,
		state.CreateCluster(&raftpb.CreateCluster{
			Id: "c1", Format: format.Second, RootCa: []byte("root"), RootCaKey: []byte("root key"), WorkerSecret: "w", ManagerSecret: "m",
		}),
		storetest.Network("n1", "back", "10.1.0.0/24"),
		&raftpb.Change{Kind: &raftpb.Change_PutFile{PutFile: &raftpb.PutFile{
			Id: "f1", Spec: &clusterpb.FileSpec{Kind: clusterpb.FileKind_FILE_KIND_SECRET, Name: "password"}, Content: []byte("hunter2"),
		}}},
	)
}

func archiveOf(t testing.TB, s *state.State) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := backup.Write(&b, s, origin); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// TestGoldenArchive reads an archive that must never be regenerated, because users keep backups for
// years.
func TestGoldenArchive(t *testing.T) {
	const path = "testdata/small.archive.v1"
	want := smallState(t)
	golden, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && *update {
		golden = archiveOf(t, want)
		err = os.WriteFile(path, golden, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	manifest := archive.Manifest{
		ClusterID: "c1", CreatedAt: storetest.Start(), Hostname: "m1", MusterVersion: "0.1.0", Index: want.Index, StateFormat: 2,
		Objects: archive.Counts{Networks: 1, Secrets: 1},
	}
	for name, data := range map[string][]byte{"golden": golden, "new": archiveOf(t, want)} {
		s, m, err := backup.Read(bytes.NewReader(data))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if d := cmp.Diff(manifest, m) + cmp.Diff(storetest.Content(t, want), storetest.Content(t, s)); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
		if key := string(s.Secrets().GetRootCaKey()); key != "root key" {
			t.Errorf("%s: the root's key is %q", name, key)
		}
	}
}

// forge builds an archive with a valid checksum from arbitrary content.
func forge(t testing.TB, m archive.Manifest, snapshot []byte) io.Reader {
	t.Helper()
	var b bytes.Buffer
	err := archive.Write(&b, m, func(w io.Writer) error {
		_, err := w.Write(snapshot)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return &b
}

func TestUnusableStates(t *testing.T) {
	s := smallState(t)
	snapshot := storetest.Snapshot(t, s)
	for _, c := range []struct {
		m        archive.Manifest
		snapshot []byte
		kind     error
		want     string
	}{
		{archive.Manifest{ClusterID: "other", Index: s.Index, StateFormat: 2}, snapshot, errdefs.ErrInvalidArgument, "manifest"},
		{archive.Manifest{ClusterID: "c1", Index: s.Index + 1, StateFormat: 2}, snapshot, errdefs.ErrInvalidArgument, "manifest"},
		{archive.Manifest{}, snapshot[:len(snapshot)-1], errdefs.ErrInvalidArgument, "is truncated"},
		{archive.Manifest{}, storetest.Snapshot(t, state.NewState()), errdefs.ErrInvalidArgument, "no cluster"},
		{archive.Manifest{StateFormat: format.Newest + 1}, snapshot, errdefs.ErrFailedPrecondition, "install a newer version"},
	} {
		if _, _, err := backup.Read(forge(t, c.m, c.snapshot)); !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
	if err := backup.Write(io.Discard, state.NewState(), origin); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("backup of an empty state: %v, want a failed precondition", err)
	}
}

// FuzzRead mutates the snapshot and recomputes the checksum. Otherwise the checksum test would reject nearly every
// input.
func FuzzRead(f *testing.F) {
	s := smallState(f)
	f.Add(storetest.Snapshot(f, s))
	f.Fuzz(func(t *testing.T, snapshot []byte) {
		got, _, err := backup.Read(forge(t, archive.Manifest{ClusterID: "c1", Index: s.Index, StateFormat: 2}, snapshot))
		if err != nil {
			return
		}
		if _, _, err := backup.Read(bytes.NewReader(archiveOf(t, got))); err != nil {
			t.Errorf("the parsed state cannot be saved and read again: %v", err)
		}
	})
}

func TestReadHead(t *testing.T) {
	data := archiveOf(t, storetest.Apply(t, smallState(t),
		state.PutNode(&raftpb.PutNode{Id: "n1"}), state.PutService(&raftpb.PutService{Id: "s1", Spec: &clusterpb.ServiceSpec{Name: "web"}})))
	head, _, err := backup.ReadHead(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	_, node := head.Node("n1")
	_, network := head.Network("n1")
	if _, service := head.Service("s1"); !node || !network || service {
		t.Errorf("has the node: %v, the network: %v, the service: %v", node, network, service)
	}
	if _, _, err := backup.ReadHead(bytes.NewReader(data[:len(data)-1])); !errdefs.IsInvalidArgument(err) {
		t.Errorf("truncated archive: %v, want an invalid argument", err)
	}
}
