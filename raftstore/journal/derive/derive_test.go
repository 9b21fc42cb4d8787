package derive_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/servicetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/journal/derive"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// TestEvents applies state changes that the CLI cannot trigger on demand.
// integration/scripts/events.txtar covers the rest.
func TestEvents(t *testing.T) {
	task := func(name, predecessor string) *raftpb.Change {
		return state.CreateTask(&clusterpb.Task{
			Id: name, NodeId: "n", Predecessor: predecessor, Desired: lifecycle.Running,
			Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "app"}}},
		})
	}
	type status = clusterpb.TaskStatus
	observe := func(s *status) *raftpb.Change { return state.ObserveTask("t", s) }
	images := func(list ...*clusterpb.NodeImage) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: "n", Images: &raftpb.NodeImages{Images: list}})
	}
	note := func(about string) *raftpb.Change {
		return state.Note(&eventspb.Note{Type: event.Task, Id: about, Action: "noted"})
	}
	loaded := &clusterpb.NodeImage{Name: "a:1", Digest: "d", Loaded: true, TaggedAt: 1}
	st := storetest.State(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c"}),
		state.PutNode(&raftpb.PutNode{Id: "n", Role: clusterpb.NodeRole_NODE_ROLE_WORKER}))
	expect := func(want string, changes ...*raftpb.Change) {
		t.Helper()
		cmd := &raftpb.Command{ProposedAt: timestamppb.New(st.Time), Changes: changes}
		next, out := st.Apply(st.Index+1, cmd)
		var got []string
		for _, e := range derive.Events(st, next, cmd, out) {
			got = append(got, strings.Join(strings.Fields(strings.ReplaceAll(fmt.Sprintln(e.GetAction(), e.GetAttributes(), e.GetReason()), "map[]", "")), " "))
		}
		if st = next; strings.Join(got, "; ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("", task("t", ""), note("t"), task("", "")) // rejected
	expect("create; noted", task("t", ""), note("t"))
	expect("", task("t", "")) // skipped
	expect("noted", note("t"), note("gone"))
	expect("preparing", observe(&status{State: lifecycle.Accepted}), observe(&status{State: lifecycle.Preparing}))
	expect("", observe(&status{State: lifecycle.Preparing, Message: "pulling 42 %"}))
	expect("launch; health_status: healthy; start map[launched:true]", observe(&status{State: lifecycle.Running, Health: &clusterpb.HealthStatus{State: clusterpb.HealthStatus_STATE_HEALTHY}}))
	expect("readiness: unready busy", observe(&status{State: lifecycle.Running, Unready: true, Message: "busy"}))
	expect("readiness: ready", observe(&status{State: lifecycle.Running}))
	expect("launch; exit map[exitCode:3 restart:1] exit status 3; readiness: unready", observe(servicetest.Crashed(lifecycle.Running, 1)))
	expect("launch; readiness: ready", observe(servicetest.Restarted(1)))
	expect("exit map[exitCode:3 restart:3] exit status 3; launch", observe(servicetest.Restarted(3)))
	expect("oom; die map[exitCode:137 state:failed] out of memory", observe(&status{
		State: lifecycle.Failed, Err: "out of memory",
		Containers: []*clusterpb.ContainerStatus{{State: clusterpb.ContainerStatus_STATE_EXITED, ExitCode: 137, OomKilled: true}},
	}))
	expect("create replaces task t: out of memory; destroy", task("u", "t"), state.DeleteTask("t"))
	revise := func(version uint64, r *clusterpb.StackRevision) *raftpb.Change {
		r.Objects = &clusterpb.ObjectSet{}
		return state.ChangeStack(&raftpb.ChangeStack{Name: "shop", Version: version, Revisions: []*clusterpb.StackRevision{r}})
	}
	expect("create", revise(0, &clusterpb.StackRevision{Number: 1}))
	expect("update map[revision:2]", revise(st.Index, &clusterpb.StackRevision{Number: 2}))
	expect("rollback map[revision:3 to:1]", revise(st.Index, &clusterpb.StackRevision{Number: 3, RollbackTo: 1}))
	expect("remove; destroy", state.ChangeStack(&raftpb.ChangeStack{Name: "shop", Version: st.Index, Remove: true}))
	expect("load; pull", images(loaded, &clusterpb.NodeImage{Name: "a:2", Digest: "d"}))
	expect("untag", images(loaded))
	expect("delete", images())
	expect(strings.Repeat("load; ", 50)+"drop map[count:10] too many images and volumes changed at once", images(slices.Repeat([]*clusterpb.NodeImage{loaded}, 60)...))
	describe := func(d *clusterpb.NodeDescription) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: "n", Description: d})
	}
	expect("", describe(&clusterpb.NodeDescription{SpareImageBytes: 1 << 30}))
	expect("", describe(&clusterpb.NodeDescription{SpareImageBytes: 1 << 29, BootId: "first"}))
	expect("reboot", describe(&clusterpb.NodeDescription{BootId: "second"}))
	expect("remove; die map[launched:false state:orphaned] node n was removed", state.ForgetNode(st, "n", st.Time))

	// Setting the clock back touches every object, but causes no user-visible change.
	back := &raftpb.Command{ProposedAt: timestamppb.New(st.Time.Add(-time.Hour)), Changes: []*raftpb.Change{state.SetClock()}}
	next, out := st.Apply(st.Index+1, back)
	if events := derive.Events(st, next, back, out); len(out.Touched) == 0 || len(events) > 0 {
		t.Errorf("the clock change touched %v and caused events %v", out.Touched, events)
	}
}

func TestProcessEventsPrecedeTaskEvents(t *testing.T) {
	const started, exited = `containers { started_at {} state: STATE_STARTING } `, `containers { started_at {} state: STATE_EXITED } `
	const starting, running, failed = `state: TASK_STATE_STARTING `, `state: TASK_STATE_RUNNING `, `state: TASK_STATE_FAILED `
	for want, reports := range map[string][]string{
		"start":                   {running + started},
		"launch; die":             {failed + exited},
		"die map[launched:false]": {`state: TASK_STATE_REJECTED`},
		"launch; starting; health_status: healthy; start map[launched:true]": {starting + started, running + started + `health { state: STATE_HEALTHY }`},
		"starting; launch; health_status: unhealthy; die":                    {starting, starting + started, failed + exited + `health { state: STATE_UNHEALTHY }`},
		"launch map[container:init]; starting; exit map[container:init]; start": {
			starting + `containers {} ` + started, running + started + exited,
		},
	} {
		st := storetest.State(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c"}),
			state.PutNode(&raftpb.PutNode{Id: "n", Role: clusterpb.NodeRole_NODE_ROLE_WORKER}))
		spec := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "app"}}}
		if strings.Contains(want, "init") {
			spec.Containers = append(spec.Containers, &clusterpb.ContainerSpec{Name: "init"})
		}
		changes := []*raftpb.Change{state.CreateTask(&clusterpb.Task{Id: "t", NodeId: "n", Desired: lifecycle.Running, Spec: spec})}
		for _, report := range reports {
			status := new(clusterpb.TaskStatus)
			if err := prototext.Unmarshal([]byte(report), status); err != nil {
				t.Fatal(err)
			}
			changes = append(changes, state.ObserveTask("t", status))
		}
		var got []string
		for _, change := range changes {
			cmd := &raftpb.Command{ProposedAt: timestamppb.New(st.Time), Changes: []*raftpb.Change{change}}
			next, out := st.Apply(st.Index+1, cmd)
			for _, e := range derive.Events(st, next, cmd, out) {
				maps.DeleteFunc(e.GetAttributes(), func(key, _ string) bool { return key == "state" || key == event.ExitCode })
				got = append(got, strings.TrimSuffix(fmt.Sprint(e.GetAction(), " ", e.GetAttributes()), " map[]"))
			}
			st = next
		}
		if strings.Join(got, "; ") != "create; "+want {
			t.Errorf("got %q, want create; %s", got, want)
		}
	}
}

func TestKindWithoutRuleGetsEvent(t *testing.T) {
	st := state.NewState()
	events := derive.Events(st, st, nil, state.Outcome{Touched: []state.Ref{{Kind: "gadget", ID: "g"}}})
	if len(events) != 1 || events[0].GetType() != "gadget" || events[0].GetId() != "g" {
		t.Errorf("events: %v", events)
	}
}
