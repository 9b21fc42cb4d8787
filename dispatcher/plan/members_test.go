package plan

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// podWorld has the running tasks a (10.1.0.2) in the stack shop, and x (10.1.0.9) in the stack blog.
type podWorld struct {
	*world
	t *testing.T
}

func newPodWorld(t *testing.T) podWorld {
	t.Helper()
	w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"), []*raftpb.Change{addNetwork("pods", "10.1.0.0/24")}, addPod("a", "shop", 2), addPod("x", "blog", 9))...)
	w.apply(taskIs("a", lifecycle.Running), taskIs("x", lifecycle.Running))
	w.send("n2")
	return podWorld{w, t}
}

func (w podWorld) parse(text string) *raftpb.Change {
	w.t.Helper()
	c := new(raftpb.Change)
	if err := prototext.Unmarshal([]byte(text), c); err != nil {
		w.t.Fatal(err)
	}
	return c
}

// write returns a change that the Kubernetes API makes to a stack.
func (w podWorld) write(name, fields string) *raftpb.Change {
	c := w.parse(`change_stack{name:"` + name + `" documents_index:1000 ` + fields + `}`)
	record, _ := state.Stack(w.st, name)
	c.GetChangeStack().Version = record.GetVersion()
	return c
}

func (w podWorld) balancer(fields string) *raftpb.Change {
	return w.write("shop", `balancers{id:"lb" spec{stack:"shop" name:"web" network:"pods" `+fields+`}}`)
}

// expect checks the message that the changes cause, and that the incremental plan equals a new one.
func (w podWorld) expect(want string, changes ...*raftpb.Change) *dispatchpb.Assignments {
	w.t.Helper()
	w.apply(changes...)
	sent := w.send("n2")
	if got := selectionText(sent); got != want {
		w.t.Errorf("sent %q, want %q", got, want)
	}
	if got, fresh := w.plan.Set("n2").Full(), First(w.st, w.st.Index).Set("n2").Full(); !proto.Equal(got, fresh) {
		w.t.Fatalf("the plan is\n%v\nwant\n%v", got, fresh)
	}
	return sent
}

func TestListedAddresses(t *testing.T) {
	w := newPodWorld(t)
	listing := func(ip string) *raftpb.Change {
		return w.balancer(`ports{port:80 target:80 published{port:30080}} addresses{ip:"` + ip + `" hostname:"db" targets:81}`)
	}
	t.Log("a task of the same stack")
	w.expect("vip db[10.1.0.2] [81] 30080 [10.0.0.2] 81", listing("10.1.0.2"))
	w.expect("vip -a 30080", state.SetDesired("a", lifecycle.Shutdown, ""))
	t.Log("a task of another stack is not published")
	w.expect("vip db[10.1.0.9] [81]", listing("10.1.0.9"))
	t.Log("an external host, until another network takes its address")
	w.expect("vip db[10.2.0.5] [81] 30080 [10.2.0.5] 81", listing("10.2.0.5"))
	w.expect("vip 30080", addNetwork("private", "10.2.0.0/24"))
}

func TestHostNetworkMembers(t *testing.T) {
	w := newPodWorld(t)
	const exporter = `selector{requirements{key:"app" values:"exporter"}} `
	nodeAt := func(ip string) *raftpb.Change {
		return w.parse(`observe_node{id:"n1" description{control_addr:"` + ip + `:2377" data_addr:"` + ip + `"}}`)
	}
	w.expect("", nodeAt("192.0.2.1"), w.parse(`create_task{task{id:"h" service_id:"a" desired:TASK_STATE_RUNNING
		spec{networks{network:"host"} labels{key:"app" value:"exporter"} unnamed_ports{port:9100}}}}`),
		state.AssignTask("h", "n1", nil), taskIs("h", lifecycle.Running))
	t.Log("only declared ports are targets")
	w.expect("vip [192.0.2.1] [9100 0] 30080 [192.0.2.1] 9100", w.balancer(exporter+`ports{port:80 target:9100 published{port:30080}} ports{port:22 target:22}`))
	w.expect("vip [192.0.2.7] [9100 0] 30080 [192.0.2.7] 9100", nodeAt("192.0.2.7"))
	t.Log("a port is not forwarded to itself")
	w.expect("vip [192.0.2.7] [9100]", w.balancer(exporter+`ports{port:9100 target:9100 published{port:9100}}`))
	w.expect("9100", w.balancer(exporter+`ports{port:9100 target:9100 published{port:9100 allow:"192.0.2.0/24"}}`))
}
