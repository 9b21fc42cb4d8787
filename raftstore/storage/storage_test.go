package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/muster/muster/internal/seal"
	"github.com/muster/muster/raftstore/storage"
)

const secret = "hunter2"

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB, dir string, keys *seal.Keyring) *storage.Dir {
	t.Helper()
	d, err := storage.Open(dir, keys, hclog.NewNullLogger())
	must(t, err)
	t.Cleanup(func() { must(t, d.Log.Close()) })
	return d
}

func entry(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 2, Data: []byte(secret), AppendedAt: time.Unix(1e9, 1).UTC()}
}

func begin(t *testing.T, s raft.SnapshotStore, index uint64) raft.SnapshotSink {
	t.Helper()
	_, link := raft.NewInmemTransport("m1")
	sink, err := s.Create(1, index, 2, raft.Configuration{Servers: []raft.Server{{ID: "m1", Address: "m1"}}}, 1, link)
	must(t, err)
	_, err = io.WriteString(sink, strings.Repeat(secret, 1000))
	must(t, err)
	return sink
}

type logStore interface {
	raft.LogStore
	raft.StableStore
}

func write(t *testing.T, log logStore, snapshots raft.SnapshotStore) {
	t.Helper()
	must(t, log.StoreLogs([]*raft.Log{entry(1), entry(2), entry(3)}), log.DeleteRange(1, 1), log.SetUint64([]byte("term"), 2),
		begin(t, snapshots, 1).Close(), begin(t, snapshots, 9).Close())
}

// check verifies the data stored by write.
func check(t *testing.T, log logStore, snapshots raft.SnapshotStore) {
	t.Helper()
	first, err1 := log.FirstIndex()
	last, err2 := log.LastIndex()
	term, err3 := log.GetUint64([]byte("term"))
	metas, err4 := snapshots.List()
	got := new(raft.Log)
	must(t, err1, err2, err3, err4, log.GetLog(3, got))
	if first != 2 || last != 3 || term != 2 || len(metas) != 2 || !cmp.Equal(got, entry(3)) {
		t.Errorf("entries %d to %d, term %d, %d snapshots, last entry %v", first, last, term, len(metas), got)
	}
	for _, m := range metas {
		meta, r, err := snapshots.Open(m.ID)
		must(t, err)
		data, err := io.ReadAll(r)
		must(t, err, r.Close())
		if string(data) != strings.Repeat(secret, 1000) || meta.Size != int64(len(data)) {
			t.Errorf("snapshot %s has %d bytes, and its metadata specifies %d", m.ID, len(data), meta.Size)
		}
	}
}

// openAsPreviousRelease opens a directory as the previous release does.
func openAsPreviousRelease(t *testing.T, dir string) (*raftboltdb.BoltStore, raft.SnapshotStore) {
	t.Helper()
	log, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	must(t, err)
	snapshots, err := raft.NewFileSnapshotStore(dir, 2, io.Discard)
	must(t, err)
	return log, snapshots
}

func TestPreviousReleaseReadsUnsealedFiles(t *testing.T) {
	dir := t.TempDir()
	d := open(t, dir, nil)
	write(t, d.Log, d.Snapshots)
	must(t, d.Log.Close())
	log, snapshots := openAsPreviousRelease(t, dir)
	check(t, log, snapshots)
	must(t, log.Close())
}

func TestMigrationLeavesNoClearText(t *testing.T) {
	dir, key := t.TempDir(), seal.NewKey()
	log, snapshots := openAsPreviousRelease(t, dir)
	write(t, log, snapshots)
	begin(t, snapshots, 10) // left behind by a crash
	must(t, log.Close())

	d := open(t, dir, seal.NewKeyring(key, nil))
	sink := begin(t, d.Snapshots, 11)
	if d.Reseal() == nil {
		t.Error("resealed while a snapshot was being written")
	}
	must(t, sink.Cancel(), d.Reseal(), d.Log.Close())
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(secret)) {
			t.Errorf("%s contains plaintext", path)
		}
		return err
	}))
	d = open(t, dir, seal.NewKeyring(key))
	check(t, d.Log, d.Snapshots)
}

// The log ends before the newest snapshot, so the older snapshot is not a usable fallback.
func TestDamagedDirectoryIsRejected(t *testing.T) {
	replace := func(from, to string) func([]byte) []byte {
		return func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(from), []byte(to)) }
	}
	const newest = "snapshots/2-9-*/"
	for name, tt := range map[string]struct {
		file   string
		damage func([]byte) []byte
		want   string
	}{
		"empty log":            {"raft.db", func([]byte) []byte { return nil }, "raft.db is missing or empty"},
		"torn log":             {"raft.db", func(b []byte) []byte { return b[:3*os.Getpagesize()] }, "it is truncated"},
		"torn snapshot":        {newest + "state.bin", func(b []byte) []byte { return b[:len(b)-1] }, "it was modified"},
		"bit flip in snapshot": {newest + "state.bin", func(b []byte) []byte { b[500] ^= 1; return b }, "it was modified"},
		"unencrypted snapshot": {newest + "state.bin", func([]byte) []byte { return []byte(secret) }, "should be encrypted"},
		"modified index":       {newest + "meta.json", replace(`"Index":9`, `"Index":8`), "it was modified"},
		"modified members":     {newest + "meta.json", replace(`"m1"`, `"m2"`), "it was modified"},
		"no id":                {newest + "meta.json", replace(`"ID"`, `"IE"`), "no readable meta.json"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, keys := t.TempDir(), seal.NewKeyring(seal.NewKey())
			d := open(t, dir, keys)
			write(t, d.Log, d.Snapshots)
			paths, err := filepath.Glob(filepath.Join(dir, tt.file))
			must(t, err, d.Log.Close())
			data, err := os.ReadFile(paths[0])
			must(t, err, os.WriteFile(paths[0], tt.damage(data), 0o600))
			if _, err := storage.Open(dir, keys, hclog.NewNullLogger()); !errdefs.IsDataLoss(err) || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%v, want %s", err, tt.want)
			}
		})
	}
}

// BenchmarkSealedWrite measures the overhead of sealing on an append, including the sync.
func BenchmarkSealedWrite(b *testing.B) {
	for _, size := range []int{300, 64 << 10} {
		for _, key := range []*seal.Key{nil, seal.NewKey()} {
			b.Run(fmt.Sprintf("bytes=%d/sealed=%t", size, key != nil), func(b *testing.B) {
				log, e := open(b, b.TempDir(), seal.NewKeyring(key)).Log, &raft.Log{Data: make([]byte, size)}
				for b.Loop() {
					e.Index++
					must(b, log.StoreLog(e))
				}
			})
		}
	}
}

// BenchmarkReseal measures how long writes wait when a log of 20,000 entries gets a new key.
func BenchmarkReseal(b *testing.B) {
	keys := seal.NewKeyring(seal.NewKey())
	d := open(b, b.TempDir(), keys)
	var entries []*raft.Log
	for i := range uint64(20_000) {
		entries = append(entries, &raft.Log{Index: i + 1, Data: make([]byte, 500)})
	}
	must(b, d.Log.StoreLogs(entries))
	for b.Loop() {
		keys.Set(seal.NewKey(), keys.Current())
		must(b, d.Reseal())
	}
}
