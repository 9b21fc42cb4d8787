package files

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sync/singleflight"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
)

// Fetch asks the managers for what is in a revision of a secret or config.
type Fetch func(ctx context.Context, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error)

// Store has the files of a node's tasks. Its methods may be called at the same
// time, for one task one after another.
type Store struct {
	dir   string
	fetch Fetch

	flights singleflight.Group
	mu      sync.Mutex // of what is in dir: between a content and its first link nobody may tidy up
}

// New returns a store that mounts its tmpfs at dir.
func New(dir string, fetch Fetch) *Store { return &Store{dir: dir, fetch: fetch} }

// In the tmpfs there is a directory for contents, by revision, and one for each
// task. That has for its file number N a link N.content, and N itself: the same, or a
// copy where the container is to see another owner, other rights, templates
// filled in, or a tree unpacked.
func (s *Store) contents() string { return filepath.Join(s.dir, "contents") }

func (s *Store) tasks() string { return filepath.Join(s.dir, "tasks") }

func (s *Store) at(taskID string, n int) string {
	return filepath.Join(s.tasks(), taskID, strconv.Itoa(n))
}

func (s *Store) link(taskID string, n int) string { return s.at(taskID, n) + ".content" }

// Fetch has the node hold what is in the files of a task, and asks the managers
// for what it lacks. Unavailable means that none could answer.
func (s *Store) Fetch(ctx context.Context, t *clusterpb.Task) error {
	for n, ref := range pod.Main(t.GetSpec()).GetFiles() {
		if err := s.hold(ctx, pod.TaskID(t.GetId()), file.Resolved(t.GetFiles(), ref), s.link(t.GetId(), n)); err != nil {
			return fmt.Errorf("get %s %s: %w", file.Word(ref.GetKind()), ref.GetName(), err)
		}
	}
	return nil
}

// hold makes a link to a revision. What a driver answers is for one task alone.
func (s *Store) hold(ctx context.Context, taskID string, r *clusterpb.ResolvedFile, at string) error {
	name := fmt.Sprintf("%s.%d", r.GetFileId(), r.GetRevision())
	request := &dispatchpb.FetchFileRequest{FileId: r.GetFileId(), Revision: r.GetRevision()}
	if r.GetDriver() != "" {
		name, request.TaskId = name+"."+taskID, taskID
	}
	err := s.keep(name, at, nil)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Who comes first may go before the answer is there: the others want it still.
	asked := s.flights.DoChan(name, func() (any, error) {
		return s.fetch(context.WithoutCancel(ctx), request)
	})
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case answer := <-asked:
		if answer.Err != nil {
			return answer.Err
		}
		got, _ := answer.Val.(*dispatchpb.FetchFileResponse)
		return s.keep(name, at, got)
	}
}

// keep makes a link to a content. Where that is not there it is written, if it was
// got; else ErrNotExist says that it is needed.
func (s *Store) keep(name, at string, got *dispatchpb.FetchFileResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	content := filepath.Join(s.contents(), name)
	_, err := os.Stat(content)
	if errors.Is(err, fs.ErrNotExist) && got != nil {
		err = s.put(content, got.GetContent())
	}
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
		return err
	}
	return link(content, at)
}

// put writes a content.
func (s *Store) put(path string, content []byte) error {
	if err := s.mount(); err != nil {
		return err
	}
	if err := os.MkdirAll(s.contents(), 0o700); err != nil {
		return err
	}
	return write(path, content, &clusterpb.FileReference{})
}

// link gives a file a further name, unless it has that.
func link(from, to string) error {
	if err := os.Link(from, to); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// write makes a file wholly or not at all, with the owner and the rights of ref.
func write(path string, content []byte, ref *clusterpb.FileReference) error {
	half := path + ".half"
	if err := os.WriteFile(half, content, 0o600); err != nil {
		return err
	}
	if err := os.Chown(half, int(ref.GetUid()), int(ref.GetGid())); err != nil {
		return err
	}
	if err := os.Chmod(half, fs.FileMode(file.Mode(ref))); err != nil {
		return err
	}
	return os.Rename(half, path)
}

// Make makes the files of a task as its container is to see them, and returns how
// they are bound into it, where nobody can write to them. Fetch was called before,
// and the templates of t's own spec are filled in.
func (s *Store) Make(t *clusterpb.Task, node template.Node) (mounts []specs.Mount, err error) {
	refs := pod.Main(t.GetSpec()).GetFiles()
	for n, ref := range refs {
		if err := s.make(t, node, n); err != nil {
			return nil, fmt.Errorf("make %s %s: %w", file.Word(ref.GetKind()), ref.GetName(), err)
		}
		mounts = append(mounts, specs.Mount{
			Destination: file.Path(ref), Type: "bind", Source: s.at(t.GetId(), n),
			// Scripts are configs too, so what has the right may be executed, as in Docker.
			Options: []string{"rbind", "rprivate", "ro", "nosuid", "nodev"},
		})
	}
	return mounts, nil
}

func (s *Store) make(t *clusterpb.Task, node template.Node, n int) error {
	ref := pod.Main(t.GetSpec()).GetFiles()[n]
	resolved := file.Resolved(t.GetFiles(), ref)
	if resolved.GetTree() {
		return unpack(s.link(t.GetId(), n), s.at(t.GetId(), n), ref)
	}
	plain := !resolved.GetTemplate()
	if plain && ref.GetUid() == 0 && ref.GetGid() == 0 && file.Mode(ref) == file.DefaultMode {
		return link(s.link(t.GetId(), n), s.at(t.GetId(), n))
	}
	read := func(n int) ([]byte, error) { return os.ReadFile(s.link(t.GetId(), n)) }
	content, err := read(n)
	if err == nil && !plain {
		content, err = spec.FillFile(t, node, n, read)
	}
	if err != nil {
		return err
	}
	return write(s.at(t.GetId(), n), content, ref)
}

// Release removes the files of a task, and what no other task has.
func (s *Store) Release(taskID string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.RemoveAll(filepath.Join(s.tasks(), taskID)); err != nil {
		return err
	}
	contents, err := os.ReadDir(s.contents())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	left := false
	for _, c := range contents {
		path := filepath.Join(s.contents(), c.Name())
		used, err := isLinked(path)
		if err != nil {
			return err
		}
		if left = left || used; !used {
			if err := os.Remove(path); err != nil {
				return err
			}
		}
	}
	if left {
		return nil
	}
	return s.unmount()
}

// Tasks returns the ids of the tasks that have files.
func (s *Store) Tasks() (ids []string, err error) {
	dirs, err := os.ReadDir(s.tasks())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list secrets of tasks: %w", err)
	}
	for _, d := range dirs {
		ids = append(ids, d.Name())
	}
	return ids, nil
}
