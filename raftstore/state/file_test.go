package state_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func secret(id, name, content string) *raftpb.Change { return secretAt(id, name, 0, content) }

func secretAt(id, name string, version uint64, content string) *raftpb.Change {
	return state.PutFile(&raftpb.PutFile{
		Id: id, Version: version, Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: name}, Content: []byte(content),
	})
}

func config(id, content string) *raftpb.Change {
	return state.PutFile(&raftpb.PutFile{Id: id, Spec: &clusterpb.FileSpec{Kind: file.Config, Name: "key"}, Content: []byte(content)})
}

// contents returns the stored revisions of a secret or config, oldest first.
func contents(s *state.State, id string) (all []string) {
	f, _ := s.File(id)
	for _, r := range f.GetRevisions() {
		c, ok := s.FileContent(id, r.GetNumber())
		if !ok {
			c = []byte("lost")
		}
		all = append(all, string(c))
	}
	return all
}

func TestFiles(t *testing.T) {
	s := storetest.State(t, secret("f2", "key", "one"), config("f1", "a=1"))
	created := timestamppb.New(s.Time)
	for range 2 { // identical content adds no revision; the unused first one is pruned
		s = storetest.Apply(t, s, secretAt("f2", "key", s.Index, "two"))
	}
	want := &clusterpb.File{
		Id: "f2", Version: 3, CreatedAt: created, UpdatedAt: timestamppb.New(s.Time), Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "key"},
		Revisions: []*clusterpb.FileRevision{{Number: 2, CreatedAt: timestamppb.New(storetest.Start().Add(1e9))}},
	}
	got, _ := s.FileByName(file.Secret, "key")
	if d := cmp.Diff(want, got, protocmp.Transform()); d != "" {
		t.Errorf("the secret (-want +got):\n%s", d)
	}
	if got := contents(s, "f2"); !slices.Equal(got, []string{"two"}) {
		t.Errorf("secret contents = %q, want two", got)
	}
	if _, ok := s.FileContent("f2", 1); ok {
		t.Error("an unused revision was kept")
	}
	if n := len(slices.Collect(s.Files(file.Config))); n != 1 {
		t.Errorf("%d configs, want 1", n)
	}
	s = storetest.Apply(t, s, state.DeleteFile("f2"))
	if _, ok := s.FileContent("f2", 2); ok {
		t.Error("the content of a removed secret was kept")
	}
}

// serviceWithSecrets returns a change that stores a service with the given secrets.
func serviceWithSecrets(id, name string, version uint64, secrets ...string) *raftpb.Change {
	c := serviceAt(id, name, version)
	for _, s := range secrets {
		main := c.GetPutService().GetSpec().GetTask().GetContainers()[0]
		main.Files = append(main.Files, &clusterpb.FileReference{Kind: file.Secret, Name: s})
	}
	return c
}

// revisions returns the secret revisions that new tasks of service s1 get.
func revisions(s *state.State) (list []uint64) {
	svc, _ := s.Service("s1")
	for _, r := range svc.GetFiles() {
		list = append(list, r.GetRevision())
	}
	return list
}

// revise sets new content for secret f1.
func revise(t *testing.T, s *state.State, content string, noRoll bool) *state.State {
	t.Helper()
	f, _ := s.File("f1")
	c := secretAt("f1", "key", f.GetVersion(), content)
	c.GetPutFile().NoRoll = noRoll
	return storetest.Apply(t, s, c)
}

// TestNewContentStartsRollout changes a secret's content. The services that use the secret must roll to the new
// revision, and a rollback must restore the previous revision.
func TestNewContentStartsRollout(t *testing.T) {
	s := storetest.State(t, secret("f1", "key", "one"), secret("f2", "other", "x"), serviceWithSecrets("s1", "web", 0, "other", "key"), serviceWithSecrets("s2", "db", 0, "other"))
	before, _ := s.Service("s1")
	s = revise(t, s, "two", false)
	web, _ := s.Service("s1")
	db, _ := s.Service("s2")
	if got := revisions(s); !slices.Equal(got, []uint64{1, 2}) || web.GetSpecVersion() != s.Index || db.GetVersion() == s.Index {
		t.Errorf("web has revisions %v at version %d, db is at %d", got, web.GetSpecVersion(), db.GetVersion())
	}
	if u := web.GetUpdate(); u.GetMessage() != "secret key has a new content, revision 2" || u.GetState() != clusterpb.UpdateStatus_STATE_UPDATING {
		t.Errorf("the rollout is %v", u)
	}
	if !cmp.Equal(before.GetSpec(), web.GetSpec(), protocmp.Transform()) {
		t.Error("the spec was changed")
	}
	// The rollback restores revision 1 of the secret, and a later write of the service must keep that revision.
	back := web.GetHistory()[0]
	s = storetest.Apply(t, s, state.RollBack("s1", web.GetSpecVersion(), web.GetUpdate(), back))
	web, _ = s.Service("s1")
	s = storetest.Apply(t, s, serviceWithSecrets("s1", "web", web.GetVersion(), "key"))
	if got := revisions(s); !slices.Equal(got, []uint64{1}) {
		t.Errorf("after a rollback web has revisions %v", got)
	}
	// Storing the same content again moves the service to the secret's newest revision.
	s = revise(t, s, "two", false)
	if got := revisions(s); !slices.Equal(got, []uint64{2}) || !slices.Equal(contents(s, "f1"), []string{"one", "two"}) {
		t.Errorf("web has revisions %v, stored contents are %q", got, contents(s, "f1"))
	}
}

// TestSecretNeededForRollbackCannotBeRemoved checks that a secret needed for a rollback cannot be
// removed while the update can still fail.
func TestSecretNeededForRollbackCannotBeRemoved(t *testing.T) {
	s := storetest.State(t, secret("f1", "old", "one"), secret("f2", "new", "two"), serviceWithSecrets("s1", "web", 0, "old"))
	s = storetest.Apply(t, s, serviceWithSecrets("s1", "web", 1, "new"))
	_, err := storetest.TryAt(s, s.Time, state.DeleteFile("f1"))
	if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "secret old is needed until the rollout of service web is over") {
		t.Errorf("removing the secret during the update: %v", err)
	}
	web, _ := s.Service("s1")
	s = storetest.Apply(t, s, state.SetUpdateStatus(web, &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_COMPLETED}))
	storetest.Apply(t, s, state.DeleteFile("f1"))
}

// TestNewContentWithoutRollout checks that existing tasks keep running and keep their revision.
func TestNewContentWithoutRollout(t *testing.T) {
	s := storetest.State(t, secret("f1", "key", "one"), serviceWithSecrets("s1", "web", 0, "key"))
	before, _ := s.Service("s1")
	s = storetest.Apply(t, s, state.CreateTask(&clusterpb.Task{Id: "t1", ServiceId: "s1", ServiceName: "web", Files: before.GetFiles()}))
	s = revise(t, revise(t, s, "two", true), "three", true)
	after, _ := s.Service("s1")
	if got := revisions(s); !slices.Equal(got, []uint64{3}) || after.GetSpecVersion() != before.GetSpecVersion() || after.GetUpdate() != nil {
		t.Errorf("web has revisions %v, and a rollout: %v", got, after.GetUpdate())
	}
	if got := contents(s, "f1"); !slices.Equal(got, []string{"one", "three"}) {
		t.Errorf("kept %q, want the task's revision and the newest one", got)
	}
	s = revise(t, storetest.Apply(t, s, observe("t1", lifecycle.Failed)), "four", true)
	if got := contents(s, "f1"); !slices.Equal(got, []string{"four"}) {
		t.Errorf("kept %q, want only the newest revision", got)
	}
}

func TestFileGolden(t *testing.T) {
	s := restoreGolden(t, "file", commands([][]*raftpb.Change{
		{secret("f1", "key", "example 1"), config("f2", "example"), secret("f3", "gone", "example")},
		{secretAt("f1", "key", 1, "example 2")},
		{secret("f4", "key", "refused")},
		{state.DeleteFile("f3"), serviceWithSecrets("s1", "web", 0, "key")},
		{state.DeleteFile("f1")}, // rejected
		{secretAt("f1", "key", 2, "example 3")},
	}))
	if got := contents(s, "f1"); !slices.Equal(got, []string{"example 2", "example 3"}) || !slices.Equal(revisions(s), []uint64{3}) {
		t.Errorf("secret contents = %q, service revisions = %v", got, revisions(s))
	}
}

// TestSecretContentIsStoredOnce checks that a secret's content is stored once, however many tasks use it.
func TestSecretContentIsStoredOnce(t *testing.T) {
	const size = 500 << 10
	s := storetest.State(t, secret("f1", "key", strings.Repeat("x", size)), serviceWithSecrets("s1", "web", 0, "key"))
	web, _ := s.Service("s1")
	for i := range 100 {
		s = storetest.Apply(t, s, state.CreateTask(&clusterpb.Task{Id: fmt.Sprint("t", i), ServiceId: "s1", Spec: web.GetSpec().GetTask(), Files: web.GetFiles()}))
	}
	if got := len(storetest.Snapshot(t, s)); got > size+100<<10 {
		t.Errorf("a secret of %d bytes and 100 tasks take %d bytes in a snapshot", size, got)
	}
}
