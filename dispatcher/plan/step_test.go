package plan

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/dispatch/taskhash"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// stepWorld has nodes n1 to n3, of which n3 has no tasks, and
// service web with task a on n1 and b on n2, both running.
func stepWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"), addNode("n3"), []*raftpb.Change{
		addService("web", 80), addTask("a", "web", 80), addTask("b", "web", 80),
		state.AssignTask("a", "n1", storetest.Attached("10.0.0.1")), state.AssignTask("b", "n2", storetest.Attached("10.0.0.2")),
		taskIs("a", lifecycle.Running), taskIs("b", lifecycle.Running),
	})...)
	return w
}

// TestStep checks which nodes a change affects. It lists the nodes that must recheck their own
// tasks, "all" if every node is affected, and -NODE for a node that must lose its session.
func TestStep(t *testing.T) {
	images := func(id string) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: id, Images: &raftpb.NodeImages{Images: []*clusterpb.NodeImage{{Name: "x", Digest: digest1}}}})
	}
	elsewhere := func(id string) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: id, Description: &clusterpb.NodeDescription{
			Hostname: id, DataAddr: "192.0.2.9", ControlAddr: id + ":2377",
		}})
	}
	w := stepWorld(t)
	cluster := func(edit func(*clusterpb.ClusterSpec)) *raftpb.Change {
		next := proto.CloneOf(w.st.Cluster().GetSpec())
		edit(next)
		return state.PutClusterSpec(w.st.Cluster().GetVersion(), next)
	}
	web, _ := w.st.Service("web")
	tests := map[string]struct {
		change *raftpb.Change
		want   string
	}{
		"a report that does not affect the mesh": {state.ObserveTask("a", &clusterpb.TaskStatus{State: lifecycle.Running, Message: "hm"}), "n1"},
		"a task that ended":                      {taskIs("a", lifecycle.Failed), "n1 all"},
		"a stopping task":                        {state.SetDesired("b", lifecycle.Shutdown, ""), "n2 all"},
		"an unassigned task":                     {addTask("c", "web", 80), ""},
		"another service":                        {addService("db", 81), "all"},
		"an unchanged service":                   {edited(web, func(*clusterpb.ServiceSpec) {}), ""},
		"a node's images":                        {images("n3"), "n3 all"},
		"a node's address":                       {elsewhere("n3"), "n3 all"},
		"an unchanged node":                      {nodeIs("n3", clusterpb.NodeStatus_STATE_READY), ""},
		"a disconnected node":                    {nodeIs("n3", clusterpb.NodeStatus_STATE_DISCONNECTED), "n3 all"},
		"a node that is down":                    {nodeIs("n2", clusterpb.NodeStatus_STATE_DOWN), "n2 all -n2"},
		"a removed node":                         {state.DeleteNode("n3", nil), "n3 all -n3"},
		"gossip keys":                            {state.RotateGossipKeys(w.st.Secrets().GetVersion(), [][]byte{{1}}), "all"},
		"an unchanged cluster spec":              {cluster(func(*clusterpb.ClusterSpec) {}), ""},
		"another heartbeat period":               {cluster(func(c *clusterpb.ClusterSpec) { c.HeartbeatPeriod = durationpb.New(time.Minute) }), "all"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := stepWorld(t)
			before := w.plan
			w.apply(tt.change)
			got := slices.Sorted(maps.Keys(w.step.Nodes))
			if w.step.All {
				got = append(got, "all")
			}
			for _, id := range w.step.Lost {
				got = append(got, "-"+id)
			}
			if g := strings.Join(got, " "); g != tt.want {
				t.Errorf("concerns %q, want %q", g, tt.want)
			}
			if w.plan.Index() != w.st.Index || before.Index() >= w.plan.Index() {
				t.Errorf("plan of index %d after %d, want %d", w.plan.Index(), before.Index(), w.st.Index)
			}
		})
	}
}

func TestHistoryRebuildsNoService(t *testing.T) {
	w := stepWorld(t)
	w.apply(taskIs("a", lifecycle.Failed), state.SetDesired("a", lifecycle.Shutdown, ""))
	before := w.plan
	w.apply(state.DeleteTask("a"), state.SetDesired("b", lifecycle.Shutdown, ""))
	for task, want := range map[string]int{"a": 0, "b": 1} {
		d := before.dirtyOf(map[state.Ref]struct{}{{Kind: state.KindTask, ID: task, Owner: "web"}: {}}, w.st)
		if len(d.services) != want || len(d.peers) > want {
			t.Errorf("the change of task %s rebuilds the services %v and the peers %v", task, d.services, d.peers)
		}
	}
}

// TestRefresh checks that a refreshed set equals a new one if the node's own tasks did not change.
func TestRefresh(t *testing.T) {
	w := stepWorld(t)
	base := w.plan.Set("n3")
	w.apply(taskIs("a", lifecycle.Failed), addService("db", 81))
	refreshed, _ := w.plan.Refresh(base).Since(base)
	fresh, _ := w.plan.Set("n3").Since(base)
	if !proto.Equal(refreshed, fresh) || len(fresh.GetPorts()) != 2 {
		t.Errorf("refreshed:\n%v\nrebuilt:\n%v\nwant them equal, with two ports", refreshed, fresh)
	}
}

// TestAt checks that a node that skipped some changes gets a diff against the last set it received.
func TestAt(t *testing.T) {
	w := stepWorld(t)
	base := w.plan.Set("n1")
	w.apply(addTask("c", "web", 80))
	quiet := w.plan.Set("n1")
	if _, changed := quiet.Since(base); changed {
		t.Fatal("an unassigned task changed the assignments of n1")
	}
	snapshot := quiet.At(base.Index())
	if snapshot.Index() != base.Index() || quiet.Index() == base.Index() || snapshot.At(base.Index()) != snapshot {
		t.Errorf("held at %d, want %d", snapshot.Index(), base.Index())
	}
	w.apply(state.SetDesired("a", lifecycle.Shutdown, ""))
	if a, _ := w.plan.Set("n1").Since(snapshot); a.GetBase() != base.Index() || a.GetIndex() != w.st.Index {
		t.Errorf("delta from %d to %d, want from %d to %d", a.GetBase(), a.GetIndex(), base.Index(), w.st.Index)
	}
}

// TestLeaving checks that tasks that should stop, but have not yet, wait for the low-water mark.
func TestLeaving(t *testing.T) {
	w := stepWorld(t)
	if got := w.plan.Set("n1").Leaving(); got != nil {
		t.Errorf("%v leave, want none", got)
	}
	w.apply(state.SetDesired("a", lifecycle.Shutdown, ""))
	if got := w.plan.Set("n1").Leaving(); !slices.Equal(got, []uint64{w.st.Index}) {
		t.Errorf("Leaving() = %v, want index %d, at which task a was ordered to stop", got, w.st.Index)
	}
	w.apply(taskIs("a", lifecycle.Shutdown))
	if got := w.plan.Set("n1").Leaving(); got != nil {
		t.Errorf("Leaving() = %v after the task exited, want nil", got)
	}
}

// TestOwnSettings checks the shared settings and the node's own index.
func TestOwnSettings(t *testing.T) {
	w := stepWorld(t)
	n4 := &raftpb.PutNode{Id: "n4", Spec: &clusterpb.NodeSpec{}, Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}
	w.apply(state.PutNode(n4), nodeIs("n4", clusterpb.NodeStatus_STATE_READY))
	seen := make(map[uint32]bool)
	for _, id := range []string{"n1", "n2", "n4"} {
		s := w.plan.Set(id).Full().GetSettings()
		if s.GetSelfIndex() == 0 || seen[s.GetSelfIndex()] || fmt.Sprint(s.GetManagers()) != "[n4:2377]" {
			t.Errorf("%s has index %d and managers %v", id, s.GetSelfIndex(), s.GetManagers())
		}
		seen[s.GetSelfIndex()] = true
	}
	if s := w.plan.Set("nobody").Full().GetSettings(); s.GetSelfIndex() != 0 || s.GetClusterId() != "c" {
		t.Errorf("unexpected settings for an unknown node: %v", s)
	}
}

// TestResume checks that a new leader sends a node all of its tasks, but only the changes to its mesh.
func TestResume(t *testing.T) {
	w := stepWorld(t)
	outdated := w.send("n1").GetMeshDigest()
	w.apply(addService("db", 81))
	known := w.send("n1").GetMeshDigest()
	w.plan = First(w.st, w.st.Index)
	w.apply(nodeIs("n3", clusterpb.NodeStatus_STATE_DOWN))
	set := w.plan.Set("n1")

	if a := transmit(t, set, nil, set.Resume(known)); text(a) != "a:running | -n3 | " || !a.GetFull() || !bytes.Equal(a.GetMeshBase(), known) {
		t.Errorf("resumed with %q from base %x", text(a), a.GetMeshBase())
	}
	if a := set.Resume(outdated); !proto.Equal(a, set.Full()) || len(a.GetMeshBase()) > 0 {
		t.Errorf("a node with an unknown mesh received %q", text(a))
	}
}

// A task is sent again unless the node has the same assignment and status as the leader.
func TestResumeKeepsUnchangedTasks(t *testing.T) {
	w := stepWorld(t)
	w.apply(state.ObserveTask("a", &clusterpb.TaskStatus{State: lifecycle.Running}))
	stored, _ := w.st.Task("a")
	for name, edit := range map[string]func(*clusterpb.Task){
		"nothing":       func(*clusterpb.Task) {},
		"ID":            func(t *clusterpb.Task) { t.Id = "other" },
		"desired state": func(t *clusterpb.Task) { t.Desired = lifecycle.Shutdown },
		"desired index": func(t *clusterpb.Task) { t.DesiredIndex++ },
		"networks":      func(t *clusterpb.Task) { t.Attachments = append(t.Attachments, &clusterpb.Attachment{NetworkId: "x"}) },
		"address":       func(t *clusterpb.Task) { t.Attachments[0].Addresses[0] += "0" },
		"alias":         func(t *clusterpb.Task) { t.Attachments[0].Aliases = []string{"x"} },
		"state":         func(t *clusterpb.Task) { t.Status.State = lifecycle.Failed },
		"readiness":     func(t *clusterpb.Task) { t.Status.Unready = true },
		"live file":     func(t *clusterpb.Task) { t.Files = []*clusterpb.ResolvedFile{{Live: &clusterpb.LiveFile{}}} },
		"pause":         func(t *clusterpb.Task) { t.Status.Paused = true },
	} {
		own := proto.CloneOf(stored)
		edit(own)
		hash, _ := taskhash.Of(own, own.GetStatus())
		a := w.plan.Set("n1").Resume(nil, hash)
		if kept := len(a.GetKeptTasks()); kept+len(a.GetTasks()) != 1 || (kept == 1) != (name == "nothing") {
			t.Errorf("the node's copy differs in %s: kept %v, sent %q", name, a.GetKeptTasks(), text(a))
		}
	}
}
