package fill

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/internal/slotcache"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestPlan writes tasks as SLOT:STATE[@NODE], oldest first within a slot. "!" marks a task whose shutdown is requested,
// "~" a task held at READY, and "?" a task that no node may run. The prefix "v2:" marks a task with a different spec.
// The nodes are a, b, down, drain, stop (shutting down), old (tainted) and gone.
//
// Changes are +SLOT (a task that may run), +SLOT~ (a task that must wait), +SLOT^ (a task that must wait and is not
// prepared in the meantime), -TASK (stop) and xTASK (remove). Tasks are t1, t2, … in the order given.
func TestPlan(t *testing.T) {
	startFirst := func(s *clusterpb.ServiceSpec) {
		s.Update = &clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_START_FIRST}
	}
	stopFirst := func(s *clusterpb.ServiceSpec) {
		s.Update = &clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_STOP_FIRST}
	}
	hostPort := func(s *clusterpb.ServiceSpec) {
		s.Ports = []*clusterpb.Port{{Target: 80, Published: 80, Mode: clusterpb.Port_MODE_HOST}}
	}
	never := func(s *clusterpb.ServiceSpec) {
		s.Task.Restart = &clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_NONE}
	}
	tolerant := func(s *clusterpb.ServiceSpec) {
		s.Task.Placement = &clusterpb.Placement{Tolerations: []string{"old"}}
	}
	writer := func(s *clusterpb.ServiceSpec) {
		pod.Main(s.Task).Mounts = []*clusterpb.Mount{{Target: "/data", Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: "/srv/data"}}}}
	}
	ordered := func(s *clusterpb.ServiceSpec) { s.SlotOrder = clusterpb.ServiceSpec_SLOT_ORDER_SEQUENTIAL }
	tests := map[string]struct {
		replicas uint32
		spec     func(*clusterpb.ServiceSpec)
		have     string
		want     string
	}{
		"create":                           {replicas: 2, want: "+1 +2"},
		"steady":                           {replicas: 2, have: "1:running@a 2:new"},
		"scale up fills the gap":           {replicas: 3, have: "1:running@a 3:running@b", want: "+2"},
		"slot numbers are kept":            {replicas: 2, have: "1:running@a 3:running@b"},
		"scale down":                       {replicas: 1, have: "1:running@a 2:running@b 3:running@a", want: "x3 x2"},
		"scale down from the fullest node": {replicas: 2, have: "1:running@b 2:running@b 3:running@a", want: "x2"},
		"scale down removes non-running tasks first":     {replicas: 1, have: "1:preparing@a 2:running@a", want: "x1"},
		"scale down removes the slot's history":          {replicas: 1, have: "1:running@a 2:failed@b! 2:failed@b", want: "x3 x2"},
		"scale to zero":                                  {replicas: 0, have: "1:running@a 2:failed@b", want: "x2 x1"},
		"stopping task is left alone":                    {replicas: 1, have: "1:running@a 1:running@a!"},
		"failed task gets a delayed replacement":         {replicas: 1, have: "1:failed@a", want: "+1~ -1"},
		"completed task gets a delayed replacement":      {replicas: 1, have: "1:complete@a", want: "+1~ -1"},
		"rejected task's replacement is not prepared":    {replicas: 1, have: "1:rejected@a", want: "+1^ -1"},
		"failed task is replaced only once":              {replicas: 1, have: "1:failed@a 1:ready@a~", want: "-1"},
		"restart policy none":                            {replicas: 1, spec: never, have: "1:failed@a", want: "-1"},
		"restart policy none, already recorded":          {replicas: 1, spec: never, have: "1:failed@a!"},
		"stopping task without a replacement":            {replicas: 1, have: "1:running@a!", want: "+1~"},
		"stopped task without a replacement":             {replicas: 1, have: "1:shutdown@a!", want: "+1"},
		"node down":                                      {replicas: 2, have: "1:running@down 2:running@a", want: "+1~"},
		"node down before the task started":              {replicas: 1, have: "1:preparing@down", want: "-1 +1"},
		"node down, replacement is unschedulable":        {replicas: 1, have: "1:running@down 1:pending?"},
		"node down, replacement is assigned":             {replicas: 1, have: "1:running@down 1:assigned@a"},
		"node down, replacement is starting":             {replicas: 1, have: "1:running@down 1:starting@a"},
		"node down, replacement serves":                  {replicas: 1, have: "1:running@down 1:running@a", want: "-1"},
		"node down, replacement failed":                  {replicas: 1, have: "1:running@down 1:failed@a", want: "+1~ -2"},
		"node down, replacement is not restarted":        {replicas: 1, spec: never, have: "1:running@down 1:failed@a!"},
		"node down, stop-first":                          {replicas: 1, spec: stopFirst, have: "1:running@down 1:starting@a"},
		"node down, host port":                           {replicas: 1, spec: hostPort, have: "1:running@down 1:starting@a"},
		"node down, single writer":                       {replicas: 1, spec: writer, have: "1:running@down 1:assigned@a", want: "-1"},
		"node down, ordered":                             {replicas: 1, spec: ordered, have: "1:running@down 1:assigned@a", want: "-1"},
		"node down, only another version could follow":   {replicas: 1, have: "v2:1:starting@a 1:starting@down", want: "-2"},
		"scale down keeps a slot that may serve":         {replicas: 1, have: "1:starting@a 2:running@down 2:starting@b", want: "x1"},
		"scale down prefers a slot that serves":          {replicas: 1, have: "1:running@down 2:running@a", want: "x1"},
		"node removed":                                   {replicas: 1, have: "1:running@gone", want: "-1 +1"},
		"orphaned":                                       {replicas: 1, have: "1:orphaned@gone", want: "+1 -1"},
		"node down during the restart delay":             {replicas: 1, have: "1:failed@down 1:ready@down~", want: "-2 +1 -1"},
		"no delay for a lost node":                       {replicas: 1, have: "1:failed@a! 1:failed@a! 1:running@down", want: "+1~"},
		"drain starts the replacement first":             {replicas: 1, have: "1:running@drain", want: "+1"},
		"drain waits for a starting replacement":         {replicas: 1, have: "1:running@drain 1:starting@a"},
		"drain stops the task once replaced":             {replicas: 1, have: "1:running@drain 1:running@a", want: "-1"},
		"drain of a starting task":                       {replicas: 1, have: "1:starting@drain", want: "-1 +1~"},
		"drain with start-first":                         {replicas: 1, spec: startFirst, have: "1:running@drain", want: "+1"},
		"drain with stop-first":                          {replicas: 1, spec: stopFirst, have: "1:running@drain", want: "-1 +1~"},
		"drain with a host port":                         {replicas: 1, spec: hostPort, have: "1:running@drain", want: "-1 +1~"},
		"drain, replacement failed":                      {replicas: 1, have: "1:running@drain 1:failed@a", want: "+1~ -2"},
		"host shutdown starts the replacement first":     {replicas: 1, have: "1:running@stop", want: "+1"},
		"host shutdown stops the task once replaced":     {replicas: 1, have: "1:running@stop 1:running@a", want: "-1"},
		"host shutdown waits for a starting replacement": {replicas: 1, have: "1:running@stop 1:starting@a", want: ""},
		"host shutdown, replacement is unschedulable":    {replicas: 1, have: "1:running@stop 1:pending?", want: "-1"},
		"host shutdown waits for a pending replacement":  {replicas: 1, have: "1:running@stop 1:pending", want: ""},
		"drain waits for an unschedulable replacement":   {replicas: 1, have: "1:running@drain 1:pending?", want: ""},
		"taint starts the replacement first":             {replicas: 1, have: "1:running@old", want: "+1"},
		"taint stops the task once replaced":             {replicas: 1, have: "1:running@old 1:running@a", want: "-1"},
		"tolerated taint":                                {replicas: 1, spec: tolerant, have: "1:running@old"},
		"drain canceled":                                 {replicas: 1, have: "1:running@a 1:starting@b", want: "x2"},
		"duplicate tasks":                                {replicas: 1, have: "1:new 1:running@b", want: "x1"},
		"two tasks with different specs":                 {replicas: 1, have: "1:running@a v2:1:starting@b"},
		"outdated task is left to the updater":           {replicas: 1, have: "v2:1:running@a"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := world(t)
			w.Put("web", func(s *clusterpb.ServiceSpec) {
				s.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: tt.replicas}}
				if tt.spec != nil {
					tt.spec(s)
				}
			})
			addTasks(t, w, tt.have)
			svc := w.Service("web")
			p := planner{svc: svc, nodes: w.State, dates: slot.NewDates(svc, w.State.Node), paths: reachability.Lazy(w.State.Nodes()), id: w.ID, now: w.Now}
			p.marks, p.limit = new(slotcache.Slots), 1000
			changes := p.plan(slices.Collect(w.State.TasksOf("web")), slot.Group(w.State.TasksOf("web")))
			if got := format(changes); got != tt.want {
				t.Errorf("plan(%d replicas, %q) = %q, want %q", tt.replicas, tt.have, got, tt.want)
			}
			// Planning again after the changes are applied must yield nothing.
			w.Apply(changes...)
			p.marks = new(slotcache.Slots)
			if again := p.plan(slices.Collect(w.State.TasksOf("web")), slot.Group(w.State.TasksOf("web"))); again != nil {
				t.Errorf("planning again gave %q, want nothing", format(again))
			}
		})
	}
}

func world(t *testing.T) *controltest.World {
	t.Helper()
	w := controltest.New(t)
	w.AddNode("a")
	w.AddNode("b")
	w.AddNode("down", func(n *clusterpb.Node) { n.Status.State = clusterpb.NodeStatus_STATE_DOWN })
	w.AddNode("drain", func(n *clusterpb.Node) { n.Spec.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
	w.AddNode("old", func(n *clusterpb.Node) { n.Spec.Taints = []string{"new:no-schedule", "old:no-execute"} })
	w.AddNode("stop", func(n *clusterpb.Node) { n.Description = &clusterpb.NodeDescription{Stopping: true} })
	w.Now = w.Now.Add(time.Hour) // no node has just returned
	return w
}

func addTasks(t *testing.T, w *controltest.World, text string) {
	t.Helper()
	for i, f := range strings.Fields(text) {
		task := &clusterpb.Task{
			Id: fmt.Sprintf("t%d", i+1), ServiceId: "web", SpecVersion: w.Service("web").GetSpecVersion(), Desired: lifecycle.Running,
			CreatedAt: timestamppb.New(w.Now.Add(time.Duration(i-100) * time.Second)),
		}
		if rest, ok := strings.CutPrefix(f, "v2:"); ok {
			f, task.SpecVersion = rest, 2
		}
		if rest, ok := strings.CutSuffix(f, "!"); ok {
			f, task.Desired = rest, lifecycle.Shutdown
		}
		if rest, ok := strings.CutSuffix(f, "~"); ok {
			f, task.Desired = rest, lifecycle.Ready
		}
		f, unplaceable := strings.CutSuffix(f, "?")
		f, task.NodeId, _ = strings.Cut(f, "@")
		number, name, _ := strings.Cut(f, ":")
		observed, ok := lifecycle.Parse(name)
		if _, err := fmt.Sscan(number, &task.Slot); err != nil || !ok {
			t.Fatalf("task %q: %v", f, err)
		}
		task.Status = &clusterpb.TaskStatus{State: observed}
		if unplaceable {
			task.Status.Err = "no suitable node"
		}
		w.Apply(state.CreateTask(task))
	}
}

func format(changes []*raftpb.Change) string {
	var out []string
	for _, c := range changes {
		switch k := c.GetKind().(type) {
		case *raftpb.Change_CreateTask:
			text := fmt.Sprint("+", k.CreateTask.GetTask().GetSlot())
			text += map[clusterpb.TaskState]string{lifecycle.Ready: "~", lifecycle.Pending: "^"}[k.CreateTask.GetTask().GetDesired()]
			out = append(out, text)
		case *raftpb.Change_SetDesired:
			sign := map[clusterpb.TaskState]string{lifecycle.Shutdown: "-", lifecycle.Remove: "x"}[k.SetDesired.GetDesired()]
			out = append(out, sign+strings.TrimPrefix(k.SetDesired.GetId(), "t"))
		default:
			out = append(out, fmt.Sprint(c))
		}
	}
	return strings.Join(out, " ")
}

func TestRemovedService(t *testing.T) {
	w := world(t)
	w.Put("web", func(*clusterpb.ServiceSpec) {})
	addTasks(t, w, "1:running@a 2:failed@b 3:new")
	w.Apply(state.DeleteService("web"))
	c := Controller(w.ID)
	if !slices.Contains(c.Keys(w.State), "web") {
		t.Fatal("a removed service with tasks is not a key")
	}
	changes, _ := c.Plan(w.State, "web", w.Now)
	if got, want := format(changes), "x1 x2 x3"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Task failures must not spread a rollout or a canary to more slots.
func TestReplacementKeepsSpecUntilRolloutReachesSlot(t *testing.T) {
	tests := map[string]struct {
		status *clusterpb.UpdateStatus
		canary uint32
		old    bool
	}{
		"updating":                 {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING}, 0, true},
		"updating this slot":       {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING, Progress: []*clusterpb.SlotUpdate{{Slot: 1}}}, 0, false},
		"rolling back":             {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_ROLLBACK_STARTED}, 0, false},
		"paused":                   {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_PAUSED}, 0, true},
		"paused in this slot":      {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_PAUSED, Progress: []*clusterpb.SlotUpdate{{Slot: 1}}}, 0, false},
		"starting canaries":        {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING}, 1, true},
		"canaries await promotion": {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_CANARY}, 1, true},
		"canaries were promoted":   {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING, Promoted: true}, 1, true},
		"the update is completed":  {&clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_COMPLETED}, 0, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := world(t)
			w.Put("web", func(s *clusterpb.ServiceSpec) { s.Update = &clusterpb.UpdateConfig{Canary: tt.canary} })
			c := Controller(w.ID)
			w.Turn(c)
			first := w.Service("web").GetSpecVersion()
			w.Put("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
			svc := w.Service("web")
			w.Apply(state.SetUpdateStatus(svc, tt.status))
			old := slices.Collect(w.State.TasksOf("web"))[0]
			w.Apply(state.AssignTask(old.GetId(), "a", nil))
			w.Observe(old, lifecycle.Failed)
			w.Turn(c)
			for task := range w.State.TasksOf("web") {
				if task.GetId() == old.GetId() {
					continue
				}
				if kept := task.GetSpecVersion() == first; kept != tt.old {
					t.Errorf("the replacement has image %s, spec version %d", pod.Main(task.GetSpec()).GetImage(), task.GetSpecVersion())
				}
			}
		})
	}
}

func TestWaitingReplacementHasReason(t *testing.T) {
	w := world(t)
	w.Put("web", func(s *clusterpb.ServiceSpec) {
		s.Task.Restart = &clusterpb.RestartPolicy{Delay: durationpb.New(10 * time.Second), MaxAttempts: 3}
	})
	c := Controller(w.ID)
	var newest *clusterpb.Task
	for range 4 {
		w.Turn(c)
		for task := range w.State.TasksOf("web") {
			if lifecycle.Wanted(task) {
				newest = task
			}
		}
		w.Observe(newest, lifecycle.Failed)
	}
	if got, want := newest.GetDesiredReason(), "exit status 1 (restarts after 40s, 3 failures in a row)"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
	if newest.GetStatus().GetErr() != newest.GetDesiredReason() || newest.GetDesired() != lifecycle.Ready {
		t.Errorf("status %q, desired %s", newest.GetStatus().GetErr(), newest.GetDesired())
	}
	w.Turn(c)
	last, _ := w.State.Task(newest.GetId())
	if got, want := last.GetDesiredReason(), "exit status 1 (not restarted: used up all 3 restart attempts)"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
}

// The removal of a failed update's replacement must not lead to another replacement of the same spec.
func TestHaltedSlotSettlesWithoutNodes(t *testing.T) {
	w := world(t)
	w.Put("web", func(*clusterpb.ServiceSpec) {})
	addTasks(t, w, "1:running@down")
	w.Put("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
	svc := w.Service("web")
	w.Apply(state.SetUpdateStatus(svc, &clusterpb.UpdateStatus{
		State: clusterpb.UpdateStatus_STATE_PAUSED, Progress: []*clusterpb.SlotUpdate{{Slot: 1, Failed: true}},
	}))
	for id, status := range map[string]*clusterpb.TaskStatus{"rejected": {State: lifecycle.Rejected}, "pending": {State: lifecycle.Pending, Err: "no suitable node"}} {
		task := &clusterpb.Task{Id: id, ServiceId: "web", Slot: 1, SpecVersion: svc.GetSpecVersion(), Predecessor: "t1", Desired: lifecycle.Shutdown, Status: status}
		if id == "pending" {
			task.Desired, task.Hold = lifecycle.Ready, true
		}
		w.Apply(state.CreateTask(task))
	}
	c := Controller(w.ID)
	w.Turn(c)
	w.Turn(c)
	for task := range w.State.TasksOf("web") {
		if task.GetId() != "pending" && lifecycle.Wanted(task) && task.GetSpecVersion() == svc.GetSpecVersion() {
			t.Errorf("the replacement was removed, and created again as %s", task.GetId())
		}
	}
}

func TestFailedSlotKeepsTheOldSpecIfItsOldTaskIsLost(t *testing.T) {
	w := world(t)
	w.Put("web", func(*clusterpb.ServiceSpec) {})
	addTasks(t, w, "1:running@down")
	w.Put("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
	svc := w.Service("web")
	w.Apply(state.SetUpdateStatus(svc, &clusterpb.UpdateStatus{
		State: clusterpb.UpdateStatus_STATE_PAUSED, Progress: []*clusterpb.SlotUpdate{{Slot: 1, Failed: true}},
	}))
	w.Apply(state.CreateTask(&clusterpb.Task{
		Id: "crashed", ServiceId: "web", Slot: 1, SpecVersion: svc.GetSpecVersion(), Desired: lifecycle.Shutdown,
		Status: &clusterpb.TaskStatus{State: lifecycle.Failed},
	}))
	w.Turn(Controller(w.ID))
	var images []string
	for task := range w.State.TasksOf("web") {
		if task.GetId() != "t1" && lifecycle.Wanted(task) {
			images = append(images, pod.Main(task.GetSpec()).GetImage())
		}
	}
	if len(images) != 1 || images[0] == "v2" {
		t.Errorf("the replacements have the images %q", images)
	}
}

func TestFailedReplacementsOfAReturnedTask(t *testing.T) {
	for node, want := range map[string]string{"a": "x2", "drain": ""} {
		w := world(t)
		w.Put("web", func(s *clusterpb.ServiceSpec) {
			s.Task.Restart = &clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_NONE}
		})
		addTasks(t, w, "1:running@"+node+" 1:failed@b!")
		w.SetNode(node, clusterpb.NodeStatus_STATE_DOWN)
		w.Now = w.Now.Add(time.Minute)
		w.SetNode(node, clusterpb.NodeStatus_STATE_READY)
		w.Now = w.Now.Add(returnGrace)
		if changes, _ := Controller(w.ID).Plan(w.State, "web", w.Now); format(changes) != want {
			t.Errorf("on node %s: planned %q, want %q", node, format(changes), want)
		}
	}
}
