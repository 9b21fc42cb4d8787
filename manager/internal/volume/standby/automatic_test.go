package standby

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/internal/volume/failover"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// scene has the nodes a to d. The service db uses the volume data on node a, which fails over after 30 s.
type scene struct {
	*controltest.World

	failovers *control.Controller
}

func newScene(t *testing.T, standby string, edit func(*clusterpb.Node)) scene {
	t.Helper()
	w := controltest.New(t)
	s := scene{w, FailoverController(w.ID, w.Now)}
	w.Apply(&raftpb.Change{Kind: &raftpb.Change_CreateCluster{CreateCluster: &raftpb.CreateCluster{Id: "c", Format: format.Fifth}}})
	for _, id := range []string{"a", "b", "c", "d"} {
		w.AddNode(id, edit)
	}
	w.Apply(state.CreateVolume(&clusterpb.VolumeSpec{Name: "data", Labels: map[string]string{policy.StandbyLabel: standby, policy.FailoverAfterLabel: "30s"}}, nil))
	w.Put("db", func(spec *clusterpb.ServiceSpec) {
		data := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}}
		spec.Task.Containers[0].Mounts = []*clusterpb.Mount{{Target: "/d", Source: &clusterpb.Mount_Volume{Volume: data}}}
	})
	w.Apply(state.CreateTask(&clusterpb.Task{Id: "db.1", ServiceId: "db", Slot: 1, Desired: lifecycle.Running, Spec: w.Service("db").GetSpec().GetTask()}))
	s.reportSource(nil)
	w.Settle(Controller())
	s.acceptOrder()
	w.Now = w.Now.Add(time.Hour)
	return s
}

func unchanged(*clusterpb.Node) {}

func (s scene) data() *clusterpb.Volume {
	v, _ := s.State.Volume("data")
	return v
}

func (s scene) fence() *clusterpb.VolumeFence {
	return &clusterpb.VolumeFence{LeaseVersion: s.data().GetLeaseVersion()}
}

func (s scene) report(node string, v *clusterpb.NodeVolume) {
	v.Spec = &clusterpb.VolumeSpec{Name: "data"}
	s.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: node, Volumes: &raftpb.NodeVolumes{Volumes: []*clusterpb.NodeVolume{v}}}))
}

func (s scene) reportSource(f *clusterpb.VolumeFence) {
	s.report("a", &clusterpb.NodeVolume{CreatedAt: &timestamppb.Timestamp{Seconds: 1}, UsedAt: &timestamppb.Timestamp{Seconds: 2}, Fence: f})
}

func (s scene) reportRound(age time.Duration, f *clusterpb.VolumeFence) {
	order := s.data().GetStandby()
	round := &clusterpb.StandbyRound{OrderedAt: order.GetCreatedAt(), CaptureId: "capture", CapturedAt: timestamppb.New(s.Now.Add(-age))}
	s.report(order.GetTarget(), &clusterpb.NodeVolume{Transfer: &clusterpb.VolumeTransfer{Standby: round}, Fence: f})
}

// lose marks node a down, 3 s after a heartbeat at the current time.
func (s scene) lose(announced bool) {
	s.Now = s.Now.Add(3 * time.Second)
	down := &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DOWN, Silence: durationpb.New(3 * time.Second), Announced: announced}
	s.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Status: down}))
}

// wait runs the controllers for a number of seconds, and reports whether a failover is then in progress.
func (s scene) wait(seconds int) bool {
	s.Now = s.Now.Add(time.Duration(seconds) * time.Second)
	s.Settle(Controller(), s.failovers)
	return volume.FailingOver(s.data())
}

// oldestRound has exactly the maximum age when the writers are fenced.
const oldestRound = 5*time.Minute - 30*time.Second

func armedScene(t *testing.T) scene {
	t.Helper()
	s := newScene(t, "b", unchanged)
	s.reportSource(s.fence())
	s.reportRound(oldestRound, s.fence())
	return s
}

// allowStoppedDaemon raises the maximum age above the time for which the writers outlast their daemon.
func (s scene) allowStoppedDaemon() {
	spec := proto.CloneOf(s.data().GetSpec())
	spec.Labels[policy.FailoverMaxAgeLabel] = "15m"
	s.Apply(state.UpdateVolume(&raftpb.UpdateVolume{Name: "data", Version: s.data().GetVersion(), Labels: spec.GetLabels()}))
}

// The announced stop is a shutdown, because the writers outlast a stopped daemon.
func TestFailoverStartsOnTime(t *testing.T) {
	for announced, delay := range map[bool]int{false: 30, true: 600} {
		s := armedScene(t)
		lost := s.Now
		n, _ := s.State.Node("a")
		description := proto.CloneOf(n.GetDescription())
		description.Stopping = announced
		s.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Description: description}))
		s.lose(announced)
		if s.wait(delay-4) || !s.wait(1) {
			t.Fatalf("announced %t: the failover did not start after exactly %d s: %v", announced, delay, s.data())
		}
		if m := s.data().GetMove(); !m.GetAutomatic() || m.GetTarget() != "b" || !m.GetLostAt().AsTime().Equal(lost) || lost.Sub(m.GetCapturedAt().AsTime()) != oldestRound {
			t.Errorf("the move is %v", m)
		}
	}
}

// A node of release 3e329718 reports no fence, neither as a source nor for a standby.
func TestObstaclePreventsFailoverAndIsReportedBeforehand(t *testing.T) {
	for name, tt := range map[string]struct {
		spoil func(scene)
		want  string
	}{
		"source of an earlier release":  {func(s scene) { s.reportSource(nil) }, "not both confirmed the fence"},
		"standby of an earlier release": {func(s scene) { s.reportRound(0, nil) }, "not both confirmed the fence"},
		"old standby":                   {func(s scene) { s.reportRound(301*time.Second, s.fence()) }, "behind by more than 5m0s"},
		"old at the fence":              {func(s scene) { s.reportRound(oldestRound+time.Second, s.fence()) }, "when its writers are fenced"},
		"unfenced writer": {func(s scene) {
			s.reportSource(&clusterpb.VolumeFence{LeaseVersion: s.data().GetLeaseVersion(), Obstacle: "a container"})
		}, "cannot be fenced: a container"},
		"constraint": {func(s scene) {
			s.Put("db", func(spec *clusterpb.ServiceSpec) {
				spec.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.hostname==a"}}
			})
		}, "could not run on node b"},
	} {
		s := armedScene(t)
		tt.spoil(s)
		before := Assessments(failover.At(s.State, s.Now))
		s.lose(false)
		if s.wait(3600) {
			t.Errorf("%s: a failover has started", name)
		}
		for _, all := range [][]*Assessment{before, Assessments(failover.At(s.State, s.Now))} {
			if len(all) != 1 || !strings.Contains(all[0].Obstacle, tt.want) {
				t.Errorf("%s: got %+v, want the obstacle %q", name, all, tt.want)
			}
		}
	}
}

func TestNoNeedlessFailover(t *testing.T) {
	for name, then := range map[string]func(scene){
		"the source returns": func(s scene) { s.SetNode("a", clusterpb.NodeStatus_STATE_READY) },
		"no task needs it":   func(s scene) { s.Apply(state.SetDesired("db.1", lifecycle.Shutdown, "")) },
		"the setting is removed": func(s scene) {
			s.Apply(state.UpdateVolume(&raftpb.UpdateVolume{Name: "data", Version: s.data().GetVersion(), Labels: map[string]string{policy.StandbyLabel: "b"}}))
		},
		"the standby's node has just returned": func(s scene) {
			s.SetNode("b", clusterpb.NodeStatus_STATE_DOWN)
			s.wait(55)
			s.SetNode("b", clusterpb.NodeStatus_STATE_READY)
		},
		"an attempt has failed": func(s scene) {
			s.wait(30)
			s.Apply(state.AdvanceVolumeMove(s.data().GetMove(), volume.Failed, "canceled"))
		},
	} {
		s := armedScene(t)
		s.lose(false)
		s.wait(20)
		if then(s); s.wait(9) {
			t.Errorf("%s: a failover has started", name)
		}
	}
}

func TestNoLeaseWithoutASecondGrantor(t *testing.T) {
	for standby, want := range map[string]time.Duration{"b": 30 * time.Second, "a": 0, "unknown": 0} {
		if got := lease.Of(newScene(t, standby, unchanged).data()); got != want {
			t.Errorf("with the standby %s, the lease is %s, want %s", standby, got, want)
		}
	}
}

func TestAutoSelectsAnotherZoneAndKeepsIt(t *testing.T) {
	s := newScene(t, policy.Auto, func(n *clusterpb.Node) {
		n.Spec.Labels = map[string]string{"zone": map[string]string{"a": "1", "b": "1", "c": "2", "d": "2"}[n.GetId()]}
		if n.GetId() == "c" {
			n.Description.Version = "0.4.0"
		}
	})
	expect := func(seconds int, want string) {
		t.Helper()
		if s.wait(seconds); s.data().GetStandby().GetTarget() != want {
			t.Fatalf("the order is %v, want the target %s", s.data().GetStandby(), want)
		}
	}
	expect(0, "d")
	s.reportRound(0, nil)
	s.SetNode("d", clusterpb.NodeStatus_STATE_DOWN)
	expect(599, "d")
	expect(1, "b")
	s.reportRound(0, nil)
	s.SetNode("d", clusterpb.NodeStatus_STATE_READY)
	expect(3600, "b")
	s.EditNode("b", func(spec *clusterpb.NodeSpec) { spec.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
	expect(0, "d")
}

// No timestamp ends an extension. The scene's leader observes it only after the failover is due, as if its wall clock
// had jumped forward.
func TestFailoverWaitsForAnExtendedLease(t *testing.T) {
	ended := func(s scene) *clusterpb.VolumeFence {
		f := s.fence()
		f.EndedExtension = s.data().GetLeaseExtension()
		return f
	}
	for name, tt := range map[string]struct {
		then    func(s scene, round time.Time)
		seconds int
	}{
		"the leader measures it":         {func(scene, time.Time) {}, 541},
		"the standby's node measures it": {func(s scene, round time.Time) { s.reportRound(s.Now.Sub(round), ended(s)) }, 0},
		"the source has shortened it":    {func(s scene, _ time.Time) { s.reportSource(ended(s)) }, 0},
	} {
		s := armedScene(t)
		s.allowStoppedDaemon()
		round := s.Now
		s.Apply(state.SetLeaseExtension(s.data(), true))
		s.lose(true)
		if s.wait(3600) || !strings.Contains(Assessments(failover.At(s.State, s.Now))[0].Obstacle, "was extended") {
			t.Fatalf("%s: the extension is not an obstacle: %v", name, s.data())
		}
		tt.then(s, round)
		if tt.seconds > 0 && s.wait(tt.seconds-1) || !s.wait(1) {
			t.Errorf("%s: the failover did not start after %d s: %v", name, tt.seconds, s.data())
		}
	}
}

func TestAssessmentsOfNamedVolumes(t *testing.T) {
	s := armedScene(t)
	for name, want := range map[string]int{"data": 1, "other": 0} {
		if got := Assessments(failover.At(s.State, s.Now), name); len(got) != want {
			t.Errorf("volume %s: got %d assessments, want %d", name, len(got), want)
		}
	}
}
