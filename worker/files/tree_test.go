package files_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/files"
)

func TestTree(t *testing.T) {
	_, _, dir := open(t)
	source, outside := t.TempDir(), t.TempDir()
	if err := errors.Join(os.WriteFile(source+"/app.js", []byte("js"), 0o600), os.Symlink(outside, source+"/out")); err != nil {
		t.Fatal(err)
	}
	s := files.New(dir, func(context.Context, *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
		archive, err := configtree.Pack(source)
		return &dispatchpb.FetchFileResponse{Content: archive}, err
	})
	task := taskWithFiles("t1", 1, &clusterpb.FileReference{Kind: file.Config, Name: "app", Uid: 33})
	task.Files = []*clusterpb.ResolvedFile{{Kind: file.Config, Name: "app", FileId: "f4", Revision: 1, Tree: true}}
	if err := s.Fetch(t.Context(), task); err != nil {
		t.Fatal(err)
	}

	for range 2 { // repeated, as after a daemon crash
		mounts, err := s.Make(task, template.Node{})
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]string{
			".": "dr-xr-xr-x 33", "app.js": "-r--r--r-- 33", "out": "Lrwxrwxrwx 33",
		} {
			info, err := os.Lstat(filepath.Join(mounts[0].Source, name))
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(info.Mode(), info.Sys().(*syscall.Stat_t).Uid); got != want {
				t.Errorf("%s is %s, want %s", name, got, want)
			}
		}
	}
	if err := s.Release("t1"); err != nil {
		t.Error(err)
	}
}

func TestAddMountPoints(t *testing.T) {
	tree, outside := t.TempDir(), t.TempDir()
	key := filepath.Join(outside, "key")
	if err := errors.Join(os.WriteFile(key, nil, 0o600), os.WriteFile(tree+"/kept", []byte("x"), 0o600), os.Symlink(outside, tree+"/out")); err != nil {
		t.Fatal(err)
	}
	created := []specs.Mount{{Type: "bind", Source: tree, Destination: "/app"}, {Type: "bind", Source: key, Destination: "/app/tls/key"}}
	err := files.AddMountPoints(created, []specs.Mount{
		{Type: "bind", Source: outside, Destination: "/app/node_modules"},
		{Type: "tmpfs", Source: "tmpfs", Destination: "/app/var/cache"},
		{Type: "bind", Source: key, Destination: "/app/kept"},
		{Type: "bind", Source: outside, Destination: "/apple"},
	})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	err = fs.WalkDir(os.DirFS(tree), ".", func(name string, d fs.DirEntry, err error) error {
		got = append(got, d.Type().String()[:1]+name)
		return err
	})
	if want := "[d. -kept dnode_modules Lout dtls -tls/key dvar dvar/cache]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("the tree has %v, %v; want %s", got, err, want)
	}

	err = files.AddMountPoints(created, []specs.Mount{{Type: "tmpfs", Destination: "/app/out/new"}})
	if _, missing := os.Stat(outside + "/new"); err == nil || missing == nil {
		t.Errorf("a mount point behind a link that leaves the tree: %v, and outside the tree: %v", err, missing)
	}
}
