package files_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/files"
)

// managers serves the content of f1 and of the template f2, and counts requests.
type managers struct{ requests atomic.Int32 }

func (m *managers) fetch(_ context.Context, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
	m.requests.Add(1)
	switch r.GetFileId() {
	case "f1":
		return &dispatchpb.FetchFileResponse{Content: []byte(fmt.Sprint("s3cret ", r.GetRevision()))}, nil
	case "f2":
		return &dispatchpb.FetchFileResponse{Content: []byte(`{{.Node.Hostname}} {{env "A"}} {{secret "key"}}`)}, nil
	}
	return nil, errdefs.ErrPermissionDenied
}

// open returns a store, and checks at the end of the test that nothing is mounted on its directory.
func open(t *testing.T) (*files.Store, *managers, string) {
	t.Helper()
	needs.Root(t, "a tmpfs")
	m, dir := new(managers), filepath.Join(t.TempDir(), "secrets")
	t.Cleanup(func() {
		if unix.Unmount(dir, 0) == nil {
			t.Error("the tmpfs is still mounted")
		}
	})
	return files.New(dir, m.fetch), m, dir
}

// taskWithFiles returns a task with the given secrets and configs.
func taskWithFiles(id string, revision uint64, refs ...*clusterpb.FileReference) *clusterpb.Task {
	t := &clusterpb.Task{
		Id: id, Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Env: []string{"A=1"}, Files: refs}}},
		Files: []*clusterpb.ResolvedFile{
			{Kind: file.Secret, Name: "key", FileId: "f1", Revision: revision},
			{Kind: file.Config, Name: "conf", FileId: "f2", Revision: 1, Template: true},
			{Kind: file.Config, Name: "foreign", FileId: "f3", Revision: 1},
		},
	}
	return t
}

func key() *clusterpb.FileReference { return &clusterpb.FileReference{Kind: file.Secret, Name: "key"} }

// provideFiles creates a task's secrets and configs and returns their contents, keyed by container path.
func provideFiles(t *testing.T, s *files.Store, of *clusterpb.Task) map[string]string {
	t.Helper()
	if err := s.Fetch(t.Context(), of); err != nil {
		t.Fatal(err)
	}
	mounts, err := s.Make(of, template.Node{Hostname: "alpha"})
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]string)
	for _, m := range mounts {
		content, err := os.ReadFile(m.Source)
		if err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(m.Source)
		if err != nil {
			t.Fatal(err)
		}
		st := info.Sys().(*syscall.Stat_t)
		got[m.Destination] = fmt.Sprintf("%s %v %d:%d", content, info.Mode(), st.Uid, st.Gid)
		var fs unix.Statfs_t
		if err := unix.Statfs(m.Source, &fs); err != nil || fs.Type != unix.TMPFS_MAGIC {
			t.Errorf("%s is not on a tmpfs: %#x, %v", m.Source, fs.Type, err)
		}
	}
	return got
}

func TestFilesOfATask(t *testing.T) {
	s, _, _ := open(t)
	one := taskWithFiles("t1", 1, key(),
		&clusterpb.FileReference{Kind: file.Secret, Name: "key", Target: "/etc/key", Uid: 33, Gid: 34, Mode: new(uint32(0o400))},
		&clusterpb.FileReference{Kind: file.Config, Name: "conf"})
	for range 2 { // repeated, as after a daemon crash
		got := provideFiles(t, s, one)
		for path, want := range map[string]string{
			"/run/secrets/key": "s3cret 1 -r--r--r-- 0:0",
			"/etc/key":         "s3cret 1 -r-------- 33:34",
			"/conf":            "alpha 1 s3cret 1 -r--r--r-- 0:0",
		} {
			if got[path] != want {
				t.Errorf("%s is %q, want %q", path, got[path], want)
			}
		}
	}
	if err := s.Release("t1"); err != nil {
		t.Error(err)
	}
}

// TestContentIsFetchedOncePerNode checks that a node fetches content once for all tasks and keeps it while
// any task uses it.
func TestContentIsFetchedOncePerNode(t *testing.T) {
	_, m, dir := open(t)
	synctest.Test(t, func(t *testing.T) {
		s := files.New(dir, func(ctx context.Context, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
			time.Sleep(time.Second) // until all callers are waiting
			return m.fetch(ctx, r)
		})
		var all sync.WaitGroup
		for i := range 50 {
			all.Go(func() {
				if err := s.Fetch(t.Context(), taskWithFiles(fmt.Sprint("t", i), 1, key())); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	})
	s := files.New(dir, m.fetch) // the daemon was restarted
	provideFiles(t, s, taskWithFiles("t0", 1, key()))
	provideFiles(t, s, taskWithFiles("next", 2, key()))
	if n := m.requests.Load(); n != 2 {
		t.Errorf("%d requests to managers for two revisions, want 2", n)
	}
	countStored := func() int {
		left, err := os.ReadDir(filepath.Join(dir, "contents"))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		return len(left)
	}
	if ids, err := s.Tasks(); err != nil || len(ids) != 51 {
		t.Errorf("%d tasks have files, %v", len(ids), err)
	}
	if err := s.Release("next"); err != nil || countStored() != 1 {
		t.Errorf("%d payloads remain, %v, want only the payload of the 50 tasks", countStored(), err)
	}
	for i := range 50 {
		if err := s.Release(fmt.Sprint("t", i)); err != nil {
			t.Fatal(err)
		}
	}
	if countStored() != 0 {
		t.Error("a payload that no task uses was not removed")
	}
	if err := s.Release("t0"); err != nil { // idempotent, even with nothing stored
		t.Error(err)
	}
}

// TestTmpfsIsUnmountedWithLastTask checks that the tmpfs is unmounted when the last task is released, even if a process
// has the tmpfs open or its directories are missing.
func TestTmpfsIsUnmountedWithLastTask(t *testing.T) {
	for name, meanwhile := range map[string]func(t *testing.T, dir string){
		"a process has the tmpfs open": func(t *testing.T, dir string) {
			t.Helper()
			f, err := os.Open(dir)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = f.Close() })
		},
		"daemon killed right after mounting": func(t *testing.T, dir string) {
			t.Helper()
			if err := errors.Join(os.RemoveAll(filepath.Join(dir, "tasks")), os.RemoveAll(filepath.Join(dir, "contents"))); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, _, dir := open(t)
			provideFiles(t, s, taskWithFiles("t1", 1, key()))
			meanwhile(t, dir)
			if err := s.Release("t1"); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestDeniedFetchLeavesNothingBehind checks that a task fails and leaves nothing behind if the managers
// deny a fetch.
func TestDeniedFetchLeavesNothingBehind(t *testing.T) {
	s, _, _ := open(t)
	one := taskWithFiles("t1", 1, key(), &clusterpb.FileReference{Kind: file.Config, Name: "foreign"})
	if err := s.Fetch(t.Context(), one); !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "config foreign") {
		t.Errorf("Fetch of a foreign config = %v, want permission denied", err)
	}
	if err := s.Release("t1"); err != nil {
		t.Error(err)
	}
}
