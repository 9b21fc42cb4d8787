package plan

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestPrefetchOrders changes a rollout from web to web:2, whose old tasks are on n1. n2 has no tasks.
func TestPrefetchOrders(t *testing.T) {
	type change func(*clusterpb.Service) []*raftpb.Change
	apply := func(changes ...*raftpb.Change) change {
		return func(*clusterpb.Service) []*raftpb.Change { return changes }
	}
	edit := func(f func(*clusterpb.TaskSpec)) change {
		return func(svc *clusterpb.Service) []*raftpb.Change {
			return []*raftpb.Change{edited(svc, func(s *clusterpb.ServiceSpec) { f(s.GetTask()) })}
		}
	}
	enter := func(s clusterpb.UpdateStatus_State) change {
		return func(svc *clusterpb.Service) []*raftpb.Change {
			return []*raftpb.Change{state.SetUpdateStatus(svc, &clusterpb.UpdateStatus{State: s})}
		}
	}
	full := &clusterpb.NodeDescription{Hostname: "n1", Warnings: []string{"disk pressure: 1 MB free"}}
	for name, tt := range map[string]struct {
		then change
		want string
	}{
		"old tasks stop": {apply(state.SetDesired("old1", lifecycle.Shutdown, ""), state.SetDesired("old2", lifecycle.Shutdown, "")), "web:2 []"},
		"built on n2":    {apply(setArchitecture("n2", "amd64"), reportImages("n2", "docker.io/library/web:2="+digest1+" loaded")), "web:2 [n2:2377]"},
		"full disk":      {apply(state.ObserveNode(&raftpb.ObserveNode{Id: "n1", Description: full})), ""},
		"paused":         {enter(clusterpb.UpdateStatus_STATE_PAUSED), ""},
		"completed":      {enter(clusterpb.UpdateStatus_STATE_COMPLETED), ""},
		"same image":     {edit(func(s *clusterpb.TaskSpec) { pod.Main(s).Image = "web" }), ""},
		"user's digest":  {edit(func(s *clusterpb.TaskSpec) { pod.Main(s).Image = "web:3@" + digest1 }), "docker.io/library/web@" + digest1 + " []"},
		"login":          {edit(func(s *clusterpb.TaskSpec) { pod.Main(s).RegistryAuth = "login" }), "web:2 login[]"},
		"sidecar": {edit(func(s *clusterpb.TaskSpec) {
			s.Containers = append(s.Containers, &clusterpb.ContainerSpec{Name: "a", Role: pod.Sidecar, Image: "envoy", RegistryAuth: "login"})
		}), "web:2 [], envoy login[]"},
		"excluded node": {edit(func(s *clusterpb.TaskSpec) {
			s.Placement = &clusterpb.Placement{Constraints: []string{"node.id!=n1"}}
		}), ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := canaryWorld(t, 0)
			w.apply(addNode("n2")...)
			orders := w.send("n1").GetImageOrders()
			svc, _ := w.st.Service("web")
			w.apply(tt.then(svc)...)
			if _, due := w.step.Nodes["n1"]; !due && !w.step.All {
				t.Error("n1 is not notified")
			}
			if sent := w.send("n1").GetImageOrders(); sent != nil {
				orders = sent
			}
			var got []string
			for _, o := range orders.GetPrefetch() {
				got = append(got, fmt.Sprint(o.GetImage(), " ", o.GetRegistryAuth(), o.GetSource().GetAddrs()))
			}
			if strings.Join(got, ", ") != tt.want {
				t.Errorf("n1 prefetches %q, want %q", got, tt.want)
			}
			if fresh := First(w.st, w.st.Index).Set("n1").images; !sameOrders(fresh, orders) {
				t.Errorf("a new leader orders %v, want %v", fresh, orders)
			}
			if other := w.send("n2").GetImageOrders().GetPrefetch(); len(other) > 0 {
				t.Errorf("n2 prefetches %v", other)
			}
		})
	}
}
