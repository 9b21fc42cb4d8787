package swap

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// group returns the volumes data and wal with the content 1, and the renames of their drafts with the content 2.
func group(t *testing.T) (d *Dir, renames []Rename) {
	t.Helper()
	d = New(t.TempDir())
	for _, name := range []string{"data", "wal"} {
		r := Rename{From: d.DraftPath(), To: filepath.Join(d.path, name)}
		for dir, content := range map[string]string{r.To: "1", r.From: "2"} {
			must(t, os.Mkdir(dir, 0o700))
			must(t, os.WriteFile(filepath.Join(dir, "f"), []byte(content), 0o600))
		}
		renames = append(renames, r)
	}
	return d, renames
}

func expect(t *testing.T, d *Dir, want string) {
	t.Helper()
	data, _ := os.ReadFile(filepath.Join(d.path, "data/f"))
	if wal, _ := os.ReadFile(filepath.Join(d.path, "wal/f")); string(data)+string(wal) != want {
		t.Errorf("the volumes have %s and %s, want %s", data, wal, want)
	}
}

func TestGroupIsInstalledAtomically(t *testing.T) {
	for done := range 3 {
		d, renames := group(t)
		wal := renames[1].To
		renames[1].To = filepath.Join(d.path, "missing/wal")
		if d.RenameAll(renames) == nil {
			t.Error("the second rename succeeded")
		}
		expect(t, d, "11")

		renames[1].To = wal
		raw, err := json.Marshal(renames)
		must(t, err)
		must(t, os.WriteFile(d.journal(), raw, 0o600))
		must(t, errors.Join(applyAll(renames[:done]))) // the daemon crashes here
		must(t, New(d.path).Recover())
		expect(t, d, "22")
	}
}

func TestOneUsedVolumeKeepsTheGroup(t *testing.T) {
	d, renames := group(t)
	drafts := map[string]string{"data": renames[0].From, "wal": renames[1].From}
	for _, step := range []struct{ used, want string }{{"data", "11"}, {"wal", "11"}, {"", "22"}} {
		err := d.Install(Request{Replace: true}, drafts, func(name string) Target { return Target{Name: name, Exists: true, Task: name == step.used} })
		if (err == nil) != (step.used == "") {
			t.Errorf("with a task on %q: %v", step.used, err)
		}
		expect(t, d, step.want)
	}
}

func TestCheck(t *testing.T) {
	moving := &clusterpb.Volume{Move: &clusterpb.VolumeMove{Id: "m", Phase: volume.Switching}}
	restoring := &clusterpb.Volume{Restore: &clusterpb.VolumeRestore{Phase: volume.RestoreInstalling}}
	damaged := errors.New("damaged")
	for _, tt := range []struct {
		r    Request
		t    Target
		want string
	}{
		{Request{}, Target{}, "<nil>"},
		{Request{}, Target{Exists: true}, "already has"},
		{Request{Replace: true}, Target{Exists: true}, "<nil>"},
		{Request{Replace: true}, Target{Exists: true, Unusable: damaged}, "damaged"},
		{Request{Replace: true, MoveID: "m"}, Target{Exists: true, Unusable: damaged}, "<nil>"},
		{Request{}, Target{Record: &clusterpb.Volume{Removed: true}}, "is being"},
		{Request{}, Target{Record: moving}, "is being"},
		{Request{MoveID: "m"}, Target{Record: moving}, "<nil>"},
		{Request{MoveID: "m"}, Target{Record: moving, Task: true}, "a task is using"},
		{Request{}, Target{Record: restoring}, "<nil>"},
		{Request{Local: true}, Target{Record: restoring}, "is being"},
		{Request{}, Target{Containers: []string{"db"}}, "in use by a standalone container"},
		{Request{Local: true}, Target{Containers: []string{"db"}}, "in use by container db"},
	} {
		if err := tt.r.Check(tt.t); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%+v on %+v: got %v, want %q", tt.r, tt.t, err, tt.want)
		}
	}
}

func TestOtherRenamesSurroundTheDrafts(t *testing.T) {
	d, renames := group(t)
	data, wal, old := renames[0].To, renames[1].To, filepath.Join(d.path, "old")
	r := Request{First: []Rename{{From: data, To: old}}, Last: []Rename{{From: wal, To: filepath.Join(data, "wal")}}}
	must(t, d.Install(r, map[string]string{"data": renames[0].From}, func(string) Target { return Target{} }))
	for file, want := range map[string]string{"old/f": "1", "data/f": "2", "data/wal/f": "1"} {
		if got, err := os.ReadFile(filepath.Join(d.path, file)); string(got) != want {
			t.Errorf("%s has %q (%v), want %s", file, got, err, want)
		}
	}
}

func TestFailedUndoKeepsTheJournalAndTheDrafts(t *testing.T) {
	d, renames := group(t)
	// The first draft's path leads through its own content, so it no longer resolves after the exchange.
	data, wal, parent := renames[0].From, renames[1].From, filepath.Join(d.path, "missing")
	must(t, os.Mkdir(filepath.Join(data, "sub"), 0o700))
	renames[0].From, renames[1].To = data+"/sub/../../"+filepath.Base(data), filepath.Join(parent, "wal")
	if err := d.RenameAll(renames); !errors.Is(err, ErrUnfinished) {
		t.Errorf("the renames: %v", err)
	}
	d.Discard(wal)
	for name, dir := range map[string]*Dir{"this daemon": d, "the next daemon": New(d.path)} {
		if dir.Recover() == nil {
			t.Errorf("%s would use the half replaced group", name)
		}
	}
	must(t, os.Mkdir(parent, 0o700))
	must(t, d.Recover())
	must(t, os.Rename(filepath.Join(parent, "wal/f"), filepath.Join(d.path, "wal/f")))
	expect(t, d, "22")
}
