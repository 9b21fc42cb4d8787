package state_test

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestTasksFollowLiveFilesOfTheirSource(t *testing.T) {
	s := storetest.State(t, secret("f1", "key", "stored"), serviceWithSecrets("s1", "web", 0, "key"))
	current := func() []*clusterpb.ResolvedFile {
		svc, _ := s.Service("s1")
		return svc.GetFiles()
	}
	create := func(id string, files []*clusterpb.ResolvedFile, labels map[string]string) {
		s = storetest.Apply(t, s, state.CreateTask(&clusterpb.Task{
			Id: id, ServiceId: "s1", Desired: lifecycle.Running, Files: files, Spec: &clusterpb.TaskSpec{Labels: labels},
		}))
	}
	write := func(source, content string) {
		f, _ := s.File("f1")
		c := secretAt("f1", "key", f.GetVersion(), content)
		c.GetPutFile().NoRoll, c.GetPutFile().Spec.Live = true, &clusterpb.LiveFile{Source: source}
		s = storetest.Apply(t, s, c)
	}
	expect := func(when string, want ...string) {
		t.Helper()
		var got []string
		for task := range s.TasksWith("f1") {
			content, _ := s.FileContent("f1", task.GetFiles()[0].GetRevision())
			got = append(got, string(content))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s, the tasks have %q, want %q", when, got, want)
		}
	}
	create("t1", current(), map[string]string{"pod-template-hash": "earlier"})
	create("t2", current(), nil)
	write("a", "a1")
	expect("after the upgrade", "stored", "a1")

	stale := current()
	write("a", "a2")
	create("t3", stale, nil)
	expect("after an edit", "stored", "a2", "a2")

	write("b", "b1")
	create("t4", current(), nil)
	write("b", "b2")
	expect("with another source", "stored", "a2", "a2", "b2")

	write("a", "a3")
	expect("after an undo", "stored", "a3", "a3", "b2")
	if got := contents(s, "f1"); len(got) != 3 {
		t.Errorf("unused revisions were kept: %q", got)
	}
}
