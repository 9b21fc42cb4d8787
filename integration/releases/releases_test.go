package releases_test

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"filippo.io/age"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/integration/releases"
	callpb "github.com/muster/muster/proto/call/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
)

func TestEveryReleaseHasGoldenFiles(t *testing.T) {
	for _, r := range releases.All(t) {
		if files, err := os.ReadDir(r.Golden("")); len(files) == 0 {
			t.Errorf(`release %s has no golden files; see "Releases" in CONTRIBUTING.md: %v`, r.Name(), err)
		}
	}
	// Only check that the files exist. TestGolden starts nodes from them.
	for _, r := range releases.Numbered(t) {
		for _, name := range []string{"node1.tar.gz", "node2.tar.gz", "contents.json", "contexts/current"} {
			read(t, r, name)
		}
	}
}

func TestFormatsNeverDecrease(t *testing.T) {
	var previous uint32
	for i, r := range releases.All(t) {
		if r.Format < previous || r.Format > format.Newest || r.Format == 0 && i > 0 {
			t.Errorf("release %s has format %d, want %d to %d", r.Name(), r.Format, max(previous, format.First), format.Newest)
		}
		previous = r.Format
	}
}

// TestGoldenBackups reads each backup, and fails unless the backup contains every kind of object that its state format
// supports.
func TestGoldenBackups(t *testing.T) {
	for _, r := range releases.Numbered(t) {
		keys, err := age.ParseIdentities(bytes.NewReader(read(t, r, "backup.key")))
		if err != nil {
			t.Fatal(err)
		}
		archive, err := age.Decrypt(bytes.NewReader(read(t, r, "backup.age")), keys...)
		if err != nil {
			t.Fatal(err)
		}
		s, manifest, err := backup.Read(archive)
		if err != nil || manifest.StateFormat != r.Format {
			t.Fatalf("the backup of %s has format %d, want %d: %v", r.Name(), manifest.StateFormat, r.Format, err)
		}
		found := kindsIn(t, s)
		kinds := (&raftpb.SnapshotItem{}).ProtoReflect().Descriptor().Fields()
		for i := range kinds.Len() {
			if kind := kinds.Get(i); !found[kind.Name()] && proto.GetExtension(kind.Options(), callpb.E_Since).(uint32) <= r.Format {
				t.Errorf("the backup of %s has no %s: extend goldenObjects in integration/internal/golden", r.Name(), kind.Name())
			}
		}
	}
}

// kindsIn returns the kinds of snapshot items that s holds.
func kindsIn(t *testing.T, s *state.State) map[protoreflect.Name]bool {
	t.Helper()
	var snapshot bytes.Buffer
	err := state.WriteSnapshot(&snapshot, s)
	items := bufio.NewReader(&snapshot)
	if err := errors.Join(err, protodelim.UnmarshalFrom(items, &raftpb.SnapshotHeader{})); err != nil {
		t.Fatal(err)
	}
	found := make(map[protoreflect.Name]bool)
	for {
		item := &raftpb.SnapshotItem{}
		if err := protodelim.UnmarshalFrom(items, item); errors.Is(err, io.EOF) {
			return found
		} else if err != nil {
			t.Fatal(err)
		}
		for field := range item.ProtoReflect().Range {
			found[field.Name()] = true
		}
	}
}

// TestGoldenContexts checks that reading and writing a context loses nothing.
func TestGoldenContexts(t *testing.T) {
	for _, r := range releases.Numbered(t) {
		for _, name := range []string{"context.json", "contexts/token.json", "contexts/certificate.json"} {
			written := read(t, r, name)
			c, err := contexts.Parse(written)
			if err != nil || !c.HasCredential() {
				t.Fatalf("%s of %s has no credential: %v", name, r.Name(), err)
			}
			if again, err := c.Marshal(); err != nil || !bytes.Equal(again, written) {
				t.Errorf("%s of %s is rewritten as %s, %v", name, r.Name(), again, err)
			}
		}
	}
}

func read(t *testing.T, r releases.Release, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(r.Golden(name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}
