package stack

import (
	"fmt"
	"slices"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

const everything = "network file file_content volume service stack"

func TestPruneAndRollback(t *testing.T) {
	f := deployed(t)
	f.rollback(0, "stack shop has no earlier revision")
	f.set = &clusterpb.ObjectSet{Services: f.set.GetServices()[1:]}
	f.apply("orphan net, orphan key, orphan conf, orphan data, orphan web", pruneFiles)
	f.declare("new")
	f.apply("remove net, remove key, remove conf, orphan data, create new, remove web", prune)
	f.sweep("file_content volume service stack")

	f.rollback(9, "stack shop has no revision 9: its history contains 1 to 2")
	f.rollback(0, "to 1: create net, create key, create conf, remove new, create web")
	key, content := f.secret()
	equal(t, "the secret", content, "hunter2")
	f.rollback(0, "stack shop was just rolled back")

	f.store.Commit(state.DeleteService(f.service("web").GetId()), state.DeleteFile(key.GetId()))
	f.rollback(3, "stack shop cannot roll back to revision 3: secret key has since been removed manually")
}

func TestPruneWaitsForTheRollout(t *testing.T) {
	for _, fails := range []bool{false, true} {
		f := deployed(t)
		f.set.Networks, f.set.Files, f.web.Task.Networks, mainOf(f.web).Files = nil, nil, nil, nil
		f.apply("remove net, remove key, remove conf, change web [task.files./run/secrets/key] [task.files./conf] [task.networks.net]", prune)
		f.sweep(everything)
		if svc := f.service("web"); fails {
			f.fail("web")
			f.sweep(everything)
		} else {
			f.store.Commit(state.SetUpdateStatus(svc, rollout.Complete(svc.GetUpdate(), time.Now())))
			f.sweep("file_content volume service stack")
		}
		equal(t, "stacks that wait", len(slices.Collect(state.RetiringStacks(f.store.State()))), 0)
	}
}

func TestMemberUsedAsExternalIsNotOrphaned(t *testing.T) {
	f := deployed(t)
	f.set.Networks, f.set.Files = nil, nil
	equal(t, "warnings", len(f.apply("", prune).GetWarnings()), 0)
	f.sweep(everything)
}

func TestHistoryIsBounded(t *testing.T) {
	f := newFixture(t)
	f.set = &clusterpb.ObjectSet{Files: f.set.GetFiles()}
	f.apply("create key, create conf")
	f.set.Files = f.set.GetFiles()[:1]
	conf := f.apply("remove conf", pruneFiles).GetObjects()[1].GetObject()
	for i := range stack.MaxRevisions {
		f.set.Files[0].Content = fmt.Append(nil, i)
		f.apply("change key [content]")
	}
	key, _ := f.secret()
	equal(t, "contents of the secret", len(key.GetRevisions()), stack.MaxRevisions)
	_, kept := f.store.State().FileContent(conf.GetId(), 1)
	equal(t, "the pruned config is kept", kept, false)
	f.rollback(2, "stack shop has no revision 2: its history contains 3 to 12")
	f.rollback(3, "to 3: change key [content]")
	_, content := f.secret()
	equal(t, "the secret", content, "0")
}

func TestRollbackSkipsRolloutsThatDidNotComplete(t *testing.T) {
	f := deployed(t)
	for i := range stack.MaxRevisions + 2 {
		mainOf(f.web).Image = fmt.Sprint("broken", i)
		f.apply("change web [task.image]")
	}
	f.rollback(0, "to 1: change web [task.image]")
}

func TestRollbackNeverRestoresARevisionThatWasRolledBack(t *testing.T) {
	f := deployed(t)
	for i := range stack.MaxRevisions - 2 {
		mainOf(f.web).Image = fmt.Sprint("broken", i)
		f.apply("change web [task.image]")
		f.fail("web")
	}
	// Revision 1 is dropped from the history while the latest rollout is in progress. That rollout
	// then fails, so no successful revision is left.
	mainOf(f.web).Image = "broken"
	f.apply("change web [task.image]")
	f.declare("new")
	f.apply("create new")
	f.fail("web")
	f.rollback(0, "stack shop has no earlier successful revision")
}

func TestFileThatWasNeverDeclaredNeedsPrune(t *testing.T) {
	f := deployed(t)
	f.store.Commit(state.PutFile(&raftpb.PutFile{Id: "n", Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "next", Labels: ownedBy("shop")}, Content: []byte("x")}))
	f.declare("new")
	f.apply("orphan next, create new", pruneFiles)
	f.rollback(0, "to 1: orphan next, remove new")
	f.apply("remove next, create new", prune)
}

func TestAdoptExistingStack(t *testing.T) {
	f := newFixture(t)
	pinned, _ := f.registry.Resolve(t.Context(), nil, "v1", "")
	f.store.Commit(
		state.CreateNetwork(&raftpb.CreateNetwork{Id: "n", Spec: &clusterpb.NetworkSpec{Name: "net", Labels: ownedBy("shop"), Ipv4: new(true)}, Subnets: []string{"10.1.0.0/24"}}),
		state.PutFile(&raftpb.PutFile{Id: "k", Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "key", Labels: ownedBy("shop")}, Content: []byte("old")}),
		f.edit("db", func(s *serviceSpec) { s.Labels, mainOf(s).Image = ownedBy("shop"), pinned.GetPinned() }))
	list, _ := f.ListStacks(t.Context(), &controlpb.ListStacksRequest{})
	equal(t, "services listed", list.GetStacks()[0].GetServices(), 1)

	f.apply("change key [content], create conf, create data, change db [task.image], create web")
	equal(t, "the rollout of db", f.service("db").GetUpdate(), nil)
	f.rollback(0, "to 1: change key [content], remove conf, orphan data, change db [task.image], remove web")
	_, content := f.secret()
	equal(t, "the secret", content, "old")
}

func TestExplicitDefaultFileModeIsNotAChange(t *testing.T) {
	f := deployed(t)
	f.store.Commit(f.edit("web", func(s *serviceSpec) { mainOf(s).Files[0].Mode = new(uint32(file.DefaultMode)) }))
	f.apply("")
	mainOf(f.web).Files[0].Mode = new(uint32(0o400))
	f.apply("change web [task.files./run/secrets/key.mode]")
}

func TestRestart(t *testing.T) {
	f := deployed(t)
	f.declare("job").Mode = &clusterpb.ServiceSpec_GlobalJob{GlobalJob: &clusterpb.GlobalJobMode{}}
	f.set.Services[0].Autoscale = &clusterpb.AutoscalePolicy{Min: 2, Max: 4, Connections: 5}
	f.apply("create job, change web [replicas] [autoscale.min] [autoscale.max] [autoscale.connections]")
	restart := func(names ...string) string {
		resp, err := f.RestartStack(t.Context(), &controlpb.RestartStackRequest{Stack: "shop", Services: names})
		var restarted []string
		for _, v := range resp.GetServices() {
			restarted = append(restarted, v.GetService().GetSpec().GetName())
			equal(t, "spec version", v.GetService().GetSpecVersion(), f.store.State().Index)
		}
		return fmt.Sprint(restarted, err)
	}
	equal(t, "all", restart(), "[db web] <nil>")
	equal(t, "named", restart("job"), "[job] <nil>")
	equal(t, "unknown", restart("db", "x"), `[] stack shop has no service "x": not found`)
	equal(t, "unchanged", f.apply("").GetUnchanged(), true)
}

func TestRemove(t *testing.T) {
	remove := func(f *fixture, volumes bool) string {
		resp, err := f.RemoveStack(t.Context(), &controlpb.RemoveStackRequest{Stack: "shop", Volumes: volumes})
		return fmt.Sprint(len(resp.GetRemoved()), len(resp.GetWarnings()), err)
	}
	running := func(t *testing.T) *fixture {
		t.Helper()
		f := deployed(t)
		web := f.service("web")
		f.store.Commit(state.CreateTask(&clusterpb.Task{Id: "t", ServiceId: web.GetId(), ServiceName: "web", Files: web.GetFiles()}))
		return f
	}
	t.Run("waits for tasks and keeps volumes", func(t *testing.T) {
		f := running(t)
		equal(t, "removal", remove(f, false), "5 0 <nil>")
		got, _ := f.GetStack(t.Context(), &controlpb.GetStackRequest{Stack: "shop"})
		equal(t, "waiting", got.GetWaiting()[1], "secret key is in use until the tasks of service web have stopped")
		f.store.Commit(state.DeleteTask("t"))
		f.sweep("volume")
		equal(t, "again", remove(f, false), `0 0 no stack "shop": not found`)
		equal(t, "with volumes", remove(f, true), "1 0 <nil>")
		f.sweep("")
	})
	t.Run("is canceled by a deploy", func(t *testing.T) {
		f := running(t)
		equal(t, "removal", remove(f, true), "6 0 <nil>")
		f.set.Volumes, mainOf(f.web).Mounts = nil, nil
		f.apply("create net, create db, create web")
		f.store.Commit(state.DeleteTask("t"))
		f.sweep(everything)
	})
	t.Run("keeps a volume that has become external", func(t *testing.T) {
		for _, volumes := range []bool{false, true} {
			f := deployed(t)
			f.set.Volumes, mainOf(f.web).Mounts[0].GetVolume().Volume.Labels = nil, nil
			f.apply("change data, change web [task.mounts./data.volume.volume.labels." + stack.Label + "]")
			equal(t, "removal", remove(f, volumes), map[bool]string{false: "5 0 <nil>", true: "5 1 <nil>"}[volumes])
			f.sweep("volume")
			equal(t, "again", remove(f, true), `0 0 no stack "shop": not found`)
			f.sweep("volume")
		}
	})
	t.Run("keeps a later volume of the same name", func(t *testing.T) {
		f := running(t)
		equal(t, "removal", remove(f, true), "6 0 <nil>")
		f.store.Commit(state.RemoveVolume("data"), state.SweepStack("shop"), state.CreateVolume(&clusterpb.VolumeSpec{Name: "data"}, nil), state.DeleteTask("t"))
		f.sweep("volume")
	})
	t.Run("keeps objects used outside the stack", func(t *testing.T) {
		f := deployed(t)
		f.store.Commit(f.edit("guest", useResources))
		equal(t, "removal", remove(f, true), "2 4 <nil>")
		f.sweep("network file file_content volume service")
	})
	t.Run("one object at a time", func(t *testing.T) {
		f := deployed(t)
		f.store.Commit(state.DeleteService(f.service("web").GetId()), state.DeleteService(f.service("db").GetId()))
		f.sweep("network file file_content volume stack")
		key, _ := f.secret()
		conf, _ := f.store.State().FileByName(file.Config, "conf")
		n, _ := f.store.State().NetworkByName("net")
		f.store.Commit(state.DeleteFile(key.GetId()), state.DeleteFile(conf.GetId()), state.DeleteNetwork(n.GetId()))
		f.sweep("volume")
	})
}
