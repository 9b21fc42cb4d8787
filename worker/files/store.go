package files

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sync/singleflight"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
)

// Fetch requests the content of a secret or config revision from the managers.
type Fetch func(ctx context.Context, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error)

// Store manages the secrets and configs of a node's tasks. Its methods may be called concurrently
// for different tasks, but calls for one task must be serialized.
type Store struct {
	// Accounts must be set before the store serves a pod.
	Accounts Accounts

	// StateDir is on the file system whose size is the node's ephemeral storage. The default is "/".
	StateDir string

	dir   string
	fetch Fetch

	flights singleflight.Group
	mu      sync.Mutex // guards the files in dir, so that new content is not cleaned up before it is linked
}

// New returns a store that mounts its tmpfs at dir.
func New(dir string, fetch Fetch) *Store { return &Store{dir: dir, fetch: fetch} }

// The tmpfs has one directory for contents, by revision, and one for each task. For file number N, the task's
// directory has two entries. N.content is a hard link to the content. N is the file that the container sees.
// N is normally another hard link. It is a copy if the container needs a different owner or mode, an expanded
// template or an unpacked tree.
func (s *Store) contents() string { return filepath.Join(s.dir, "contents") }

func (s *Store) tasks() string { return filepath.Join(s.dir, "tasks") }

// Dir returns a task's directory on the tmpfs. If the task has files, it exists from Fetch until Release.
func (s *Store) Dir(taskID string) string { return filepath.Join(s.tasks(), taskID) }

func (s *Store) at(taskID string, n int) string {
	return filepath.Join(s.Dir(taskID), strconv.Itoa(n))
}

func (s *Store) link(taskID string, n int) string { return s.at(taskID, n) + ".content" }

// Fetch ensures that the node has the contents of a task's secrets and configs, requesting missing
// ones from the managers. It returns Unavailable if no manager responds.
func (s *Store) Fetch(ctx context.Context, t *clusterpb.Task) error {
	for n, ref := range pod.Main(t.GetSpec()).GetFiles() {
		var err error
		if resolvedAt(t, n).GetLive() != nil {
			err = s.fetchLive(ctx, t, n)
		} else {
			err = s.acquire(ctx, t, n, s.linkContent)
		}
		if err != nil {
			return fmt.Errorf("get %s %s: %w", file.Word(ref.GetKind()), ref.GetName(), err)
		}
	}
	return account{s, t}.fetchTokens(ctx)
}

// acquire links the content of a task's nth secret or config, fetching it if necessary. Content from a secret driver is
// specific to one task.
func (s *Store) acquire(ctx context.Context, t *clusterpb.Task, n int, linkContent func(name, at string, got *dispatchpb.FetchFileResponse) error) error {
	taskID, r, at := pod.TaskID(t.GetId()), resolvedAt(t, n), s.link(t.GetId(), n)
	name := fmt.Sprintf("%s.%d", r.GetFileId(), r.GetRevision())
	request := &dispatchpb.FetchFileRequest{FileId: r.GetFileId(), Revision: r.GetRevision()}
	if r.GetDriver() != "" {
		name, request.TaskId = name+"."+taskID, taskID
	}
	err := linkContent(name, at, nil)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// The shared fetch ignores cancellation, because the first caller may cancel while other callers still need the
	// response.
	flight := s.flights.DoChan(name, func() (any, error) {
		return s.fetch(context.WithoutCancel(ctx), request)
	})
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case result := <-flight:
		if result.Err != nil {
			return result.Err
		}
		got, _ := result.Val.(*dispatchpb.FetchFileResponse)
		return linkContent(name, at, got)
	}
}

// linkContent creates a hard link to the named content. If the content is not stored yet, it is written from the given
// response. If there is neither stored content nor a response, linkContent returns ErrNotExist, and the caller must
// fetch the content.
func (s *Store) linkContent(name, at string, got *dispatchpb.FetchFileResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	content, err := s.ensureContent(name, got)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
		return err
	}
	return link(content, at)
}

// ensureContent returns the path of the named content, after storing it from the response if necessary.
func (s *Store) ensureContent(name string, got *dispatchpb.FetchFileResponse) (string, error) {
	content := filepath.Join(s.contents(), name)
	_, err := os.Stat(content)
	if errors.Is(err, fs.ErrNotExist) && got != nil {
		err = s.put(content, got.GetContent())
	}
	return content, err
}

// put writes content to path.
func (s *Store) put(path string, content []byte) error {
	if err := s.mount(); err != nil {
		return err
	}
	if err := os.MkdirAll(s.contents(), 0o700); err != nil {
		return err
	}
	return write(path, content, &clusterpb.FileReference{})
}

// link creates a hard link unless it already exists.
func link(from, to string) error {
	if err := os.Link(from, to); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// write creates a file atomically, with the owner and mode of ref.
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

// Make creates the files that a task's container sees and returns their read-only bind mounts. It omits those of
// [Store.MakeWritable].
// Fetch must have been called, and the templates in t's spec must already be expanded.
func (s *Store) Make(t *clusterpb.Task, node template.Node) (mounts []specs.Mount, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	refs := pod.Main(t.GetSpec()).GetFiles()
	for n, ref := range refs {
		if ref.GetEnv() || isWritable(t, n) {
			continue
		}
		if err := s.make(t, node, n); err != nil {
			return nil, fmt.Errorf("create the file for %s %s: %w", file.Word(ref.GetKind()), ref.GetName(), err)
		}
		mounts = append(mounts, bind(s.at(t.GetId(), n), file.Path(ref)))
	}
	if a := (account{s, t}); a.isAutomatic() {
		if err := a.publish(); err != nil {
			return nil, fmt.Errorf("create the files of the service account: %w", err)
		}
		mounts = append(mounts, bind(a.automaticDir(), accountPath))
	}
	return mounts, nil
}

func bind(source, destination string) specs.Mount {
	// As in Docker, do not set noexec, because a config can be an executable script.
	return specs.Mount{Destination: destination, Type: "bind", Source: source, Options: []string{"rbind", "rprivate", "ro", "nosuid", "nodev"}}
}

func (s *Store) make(t *clusterpb.Task, node template.Node, n int) error {
	ref := pod.Main(t.GetSpec()).GetFiles()[n]
	resolved := file.Resolved(t.GetFiles(), ref)
	group := t.GetSpec().FsGroup
	if group != nil {
		ref = &clusterpb.FileReference{Uid: ref.GetUid(), Gid: *group, Mode: new(file.Mode(ref) | 0o440)}
	}
	if !resolved.GetTree() && !resolved.GetTemplate() && ref.GetUid() == 0 && ref.GetGid() == 0 && file.Mode(ref) == file.DefaultMode {
		return link(s.link(t.GetId(), n), s.at(t.GetId(), n))
	}
	content, err := s.content(t, node, n)
	switch {
	case err != nil:
		return err
	case resolved.GetTree():
		return s.makeTree(t, n, content, configtree.Access{
			UID: int(ref.GetUid()), GID: int(ref.GetGid()), Mode: fs.FileMode(file.Mode(ref)), GroupReadable: group != nil,
		})
	}
	return write(s.at(t.GetId(), n), content, ref)
}

// content returns the content of a task's nth secret or config, with its templates expanded.
func (s *Store) content(t *clusterpb.Task, node template.Node, n int) ([]byte, error) {
	read := func(n int) ([]byte, error) { return os.ReadFile(s.link(t.GetId(), n)) }
	if resolvedAt(t, n).GetTemplate() {
		return spec.FillFile(t, node, n, read)
	}
	return read(n)
}

// Environment returns the KEY=VALUE entries of a task's environment files, in order. It has the same preconditions as
// Make. Errors never quote the content.
func (s *Store) Environment(t *clusterpb.Task, node template.Node) (env []string, err error) {
	for n, ref := range pod.Main(t.GetSpec()).GetFiles() {
		if !ref.GetEnv() {
			continue
		}
		content, err := s.content(t, node, n)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", file.Name(ref), err)
		}
		for entry := range strings.FieldsFuncSeq(string(content), func(r rune) bool { return r == 0 }) {
			if strings.Index(entry, "=") < 1 {
				return nil, fmt.Errorf("%s is not an environment file: use KEY=VALUE entries, each terminated by a NUL byte: %w", file.Name(ref), errdefs.ErrInvalidArgument)
			}
			env = append(env, entry)
		}
		if env, err = s.completeEnv(t, resolvedAt(t, n).GetLive().GetFields(), env); err != nil {
			return nil, err
		}
	}
	return env, nil
}

// Release removes a task's files and any content that no other task uses.
func (s *Store) Release(taskID string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.RemoveAll(s.Dir(taskID)); err != nil {
		return err
	}
	return s.removeUnused()
}

// removeUnused removes the contents that no task links to, and unmounts the tmpfs if none is left.
func (s *Store) removeUnused() error {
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
