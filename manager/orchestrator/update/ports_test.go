package update_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	bothOpen  = "listened_ports: [80, 9090]"
	mainOnly  = "listened_ports: 80 silent_ports: 9090"
	debugOnly = "listened_ports: 9090 silent_ports: 80"
	noneOpen  = "silent_ports: [80, 9090]"
	override  = `run "muster service resume --ignore-guards web"`
)

// startListening creates three replicas that publish two ports. Each task reports the ports that ports returns for it.
func startListening(t *testing.T, cfg *clusterpb.UpdateConfig, ports func(*clusterpb.Task) string) *scenario {
	t.Helper()
	s := start(t, 3, cfg, func(spec *clusterpb.ServiceSpec) {
		spec.Ports = []*clusterpb.Port{{Published: 8111, Target: 80}, {Published: 9090, Target: 9090}}
	}).withNewestFormat()
	s.check = func() {
		for task := range s.State.TasksOf("web") {
			if lifecycle.Serving(task) && len(task.GetStatus().GetContainers()) == 0 {
				s.reportPorts(task, ports(task))
			}
		}
	}
	s.check()
	return s
}

func byImage(ports map[string]string) func(*clusterpb.Task) string {
	return func(t *clusterpb.Task) string { return ports[pod.Main(t.GetSpec()).GetImage()] }
}

func (s *scenario) runFor(d time.Duration) { s.until(s.Now.Add(d), func() bool { return false }) }

func (s *scenario) restartTasks() {
	svc := s.Service("web")
	s.Apply(state.PutService(&raftpb.PutService{Id: "web", Version: svc.GetVersion(), Spec: svc.GetSpec(), Restarts: svc.GetRestarts() + 1}))
}

func TestPortCheckLetsHealthyRolloutsFinish(t *testing.T) {
	oldestHolds := func(holder, others string) func(*clusterpb.Task) string {
		return func(t *clusterpb.Task) string {
			if t.GetSlot() == 1 && t.GetPredecessor() == "" {
				return holder
			}
			return others
		}
	}
	update := func(s *scenario) { s.image("v2") }
	for name, tt := range map[string]struct {
		ports func(*clusterpb.Task) string
		act   func(*scenario)
	}{
		"a port is turned off":      {byImage(map[string]string{"v1": bothOpen, "v2": mainOnly}), update},
		"only the leader has ports": {oldestHolds(bothOpen, noneOpen), update},
		"the leader's port is in use": {oldestHolds(bothOpen, mainOnly), func(s *scenario) {
			s.image("v2")
			s.changeStatus(func(u *clusterpb.UpdateStatus) { u.UsedPorts = []uint32{9090} })
		}},
		"a restart": {func(t *clusterpb.Task) string { return []string{bothOpen, noneOpen}[t.GetRestarts()] }, (*scenario).restartTasks},
		"a return to a spec that has run": {byImage(map[string]string{"v1": noneOpen, "v2": bothOpen}), func(s *scenario) {
			s.image("v2")
			s.run()
			s.image("v1")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := startListening(t, nil, tt.ports)
			tt.act(s)
			if s.runFor(20 * time.Second); s.status().GetState() != completed {
				t.Errorf("after 20 s, the rollout is %v", s.status())
			}
		})
	}
}

func TestPortCheckHoldsANewVersion(t *testing.T) {
	for name, tt := range map[string]struct {
		ports, objection string
		used             []uint32
	}{
		"no port":               {noneOpen, "does not listen on 80/tcp, 9090/tcp", nil},
		"another port":          {noneOpen + " other_ports: 81", "listens on 81/tcp, but not on 80/tcp, 9090/tcp", nil},
		"a port that is in use": {debugOnly, "listens on 9090/tcp, but not on 80/tcp, which clients use", []uint32{80}},
	} {
		t.Run(name, func(t *testing.T) {
			s := startListening(t, nil, byImage(map[string]string{"v1": bothOpen, "v2": tt.ports, "v3": tt.ports}))
			for _, image := range []string{"v2", "v3"} { // the held task is no precedent for the next attempt
				s.image(image)
				s.changeStatus(func(u *clusterpb.UpdateStatus) { u.UsedPorts = tt.used })
				if s.runFor(time.Minute); !strings.HasSuffix(s.status().GetBlocked(), tt.objection+"; to continue anyway, "+override) {
					t.Errorf("the rollout is blocked by %q", s.status().GetBlocked())
				}
				s.run()
				s.expect(paused, "2 v1, 1 "+image, override)
			}
			s.Put("web", func(spec *clusterpb.ServiceSpec) { spec.Update = &clusterpb.UpdateConfig{CheckPorts: new(false)} })
			s.run()
			s.expect(completed, "3 v3", "")
		})
	}
}

func TestClosedListenerFailsTheSlotUnlessItReopens(t *testing.T) {
	for _, reopens := range []bool{false, true} {
		s := startListening(t, &clusterpb.UpdateConfig{Order: startFirst}, byImage(map[string]string{"v1": bothOpen, "v2": bothOpen}))
		s.image("v2")
		s.runFor(2 * time.Second)
		task := slot.Group(s.State.TasksOf("web"))[0].Newest()
		s.reportPorts(task, bothOpen+" "+noneOpen)
		s.runFor(listening.Grace - time.Second)
		s.expect(updating, "3 v1, 1 v2", "")
		if reopens {
			s.reportPorts(task, bothOpen)
			s.run()
			s.expect(completed, "3 v2", "")
			continue
		}
		s.runFor(2 * time.Second)
		s.expect(paused, "3 v1, 1 v2", "it has stopped listening on 80/tcp, 9090/tcp; to continue anyway, "+override)
	}
}

func TestRestartWaitsAsLongAsThePredecessorNeeded(t *testing.T) {
	s := startListening(t, nil, func(*clusterpb.Task) string { return debugOnly })
	s.image("v2")
	s.runFor(time.Minute)
	for _, sl := range slot.Group(s.State.TasksOf("web")) {
		s.reportPorts(sl.Serving(), bothOpen)
	}
	s.restartTasks()
	if s.runFor(119 * time.Second); len(s.status().GetProgress()) != 1 {
		t.Errorf("the restart has gone on without the main port: %v", s.status())
	}
	s.run()
	s.expect(completed, "3 v2", "")
}

func TestTrafficCheckStopsAReturnButNoRollback(t *testing.T) {
	s := startListening(t, nil, func(*clusterpb.Task) string { return bothOpen })
	runWithErrors := func() {
		s.changeStatus(func(u *clusterpb.UpdateStatus) {
			u.Traffic = &clusterpb.TrafficVerdict{Result: clusterpb.TrafficVerdict_RESULT_FAILED, Requests: 10, Errors: 9}
		})
		s.run()
	}
	s.image("v2")
	runWithErrors()
	s.expect(paused, "2 v1, 1 v2", override)
	s.Put("web", func(spec *clusterpb.ServiceSpec) { spec.Update = &clusterpb.UpdateConfig{IgnoreTraffic: true} })
	s.run()
	s.expect(completed, "3 v2", "")
	s.Put("web", func(spec *clusterpb.ServiceSpec) { spec.Update = nil })
	s.image("v1")
	runWithErrors()
	s.expect(paused, "1 v1, 2 v2", override)
	s.image("v2")
	s.run()
	s.rollBackTo("v1")
	runWithErrors()
	s.expect(rollbackCompleted, "3 v1", "")
}

// rollBackTo starts a manual rollback.
func (s *scenario) rollBackTo(image string) {
	svc := s.Service("web")
	back := proto.CloneOf(svc.GetSpec())
	pod.Main(back.GetTask()).Image = image
	s.Apply(state.PutService(&raftpb.PutService{Id: "web", Version: svc.GetVersion(), Spec: back, Rollback: true}))
}

func TestUnreadyReplicasAreReplacedAtTheUsualPace(t *testing.T) {
	s := startListening(t, nil, func(*clusterpb.Task) string { return bothOpen })
	for _, task := range slices.Collect(s.State.TasksOf("web")) { // their database is restarting
		status := proto.CloneOf(task.GetStatus())
		status.Unready = true
		s.Apply(state.ObserveTask(task.GetId(), status))
	}
	s.image("v2")
	s.runFor(time.Second)
	s.changeStatus(func(u *clusterpb.UpdateStatus) {
		u.Traffic = &clusterpb.TrafficVerdict{Result: clusterpb.TrafficVerdict_RESULT_NOT_JUDGED, Requests: 1, Errors: 1, PreviousRequests: 2}
	})
	if s.runFor(20 * time.Second); len(s.status().GetProgress()) != 1 {
		t.Errorf("before a verdict, the rollout is %v", s.status())
	}
	s.run()
	s.expect(completed, "3 v2", "")
}

func TestPauseDuringAWarmUpKeepsTheOldTask(t *testing.T) {
	s := startListening(t, &clusterpb.UpdateConfig{Order: startFirst}, func(*clusterpb.Task) string { return bothOpen })
	s.image("v2")
	s.runFor(time.Second)
	s.changeStatus(func(u *clusterpb.UpdateStatus) {
		u.State, u.Traffic = paused, &clusterpb.TrafficVerdict{Result: clusterpb.TrafficVerdict_RESULT_WARMING_UP}
	})
	s.run()
	s.expect(paused, "3 v1, 1 v2", "")
}

func TestRollbackReplacesBrokenReplicasTogether(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg      *clusterpb.UpdateConfig
		together bool
	}{
		"default pace": {nil, true},
		"chosen pace":  {&clusterpb.UpdateConfig{Parallelism: new(uint32(1))}, false},
	} {
		s := startListening(t, nil, func(*clusterpb.Task) string { return bothOpen })
		s.Put("web", func(spec *clusterpb.ServiceSpec) { spec.Rollback = tt.cfg })
		hanging, old := []uint64{s.Service("web").GetSpecVersion()}, slices.Collect(s.State.TasksOf("web"))
		s.rollBackTo("v2")
		s.changeStatus(func(u *clusterpb.UpdateStatus) { u.FailingVersions, u.HangingVersions = hanging, hanging })
		s.behave = func(task *clusterpb.Task, next clusterpb.TaskState) clusterpb.TaskState {
			if next == lifecycle.Shutdown && !task.GetSkipDrain() {
				return lifecycle.Running // its connections stay open
			}
			return next
		}
		s.runFor(time.Second)
		if got := s.serving("v2"); (got == len(old)) != tt.together || got == 0 || s.minServing == 0 {
			t.Errorf("%s: %d new tasks serve after a second, and at least %d tasks served", name, got, s.minServing)
		}
	}
}
