package findings

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	"github.com/muster/muster/raftstore/state"
)

func awaitsRecovery(w *controltest.World, v *survey, code string, kind clusterpb.FindingSubject_Kind, id string) bool {
	f := &clusterpb.Finding{Code: code, Severity: finding.SeverityError, Subject: &clusterpb.FindingSubject{Kind: kind, Id: id}}
	return new(Watcher).awaitsRecovery(list{state: w.State, survey: v, at: w.Now.Add(time.Hour)}, f)
}

func TestFindingOfASurveyAwaitsTheNodesResponse(t *testing.T) {
	w := controltest.New(t)
	v := &survey{
		clocks: map[string]clockCheck{"unchecked": {}, "silent": {at: w.Now, silent: true}, "correct": {at: w.Now}},
		health: &quorumpb.GetHealthResponse{Managers: []*quorumpb.Manager{{Id: "unreachable"}, {Id: "reachable", Reachable: true}}},
	}
	for node, want := range map[string]bool{"unchecked": true, "silent": true, "correct": false, "unreachable": true, "reachable": false, "removed": false} {
		if got := awaitsRecovery(w, v, "clock-skew", clusterpb.FindingSubject_KIND_NODE, node); got != want {
			t.Errorf("%s: got %t", node, got)
		}
	}
}

func TestFailedOrderAwaitsItsCertificate(t *testing.T) {
	w := controltest.New(t)
	w.Put("web", func(web *clusterpb.ServiceSpec) { web.Routes = []*clusterpb.Route{{Host: "shop.org", Port: 80}} })
	for _, order := range []*clusterpb.CertificateOrder{{Settings: "retried"}, nil} {
		h, _ := w.State.Host("shop.org")
		w.Apply(state.SetCertificate(h, nil, order))
		if got := awaitsRecovery(w, &survey{}, "route-order-failed", clusterpb.FindingSubject_KIND_ROUTE, h.GetId()); got != (order != nil) {
			t.Errorf("with the order %v: got %t", order, got)
		}
	}
}

func TestRefusedClientsAwaitAListener(t *testing.T) {
	w := controltest.New(t)
	w.AddNode("w")
	w.Put("web", func(*clusterpb.ServiceSpec) {})
	w.Apply(state.CreateTask(&clusterpb.Task{Id: "t", ServiceId: w.Service("web").GetId(), Slot: 1, NodeId: "w", Desired: lifecycle.Running}))
	for _, silent := range [][]uint32{{80}, nil} {
		status := &clusterpb.TaskStatus{State: lifecycle.Running, At: timestamppb.New(w.Now), Containers: []*clusterpb.ContainerStatus{{SilentPorts: silent}}}
		w.Apply(state.ObserveTask("t", status))
		if got := awaitsRecovery(w, &survey{}, "not-listening", clusterpb.FindingSubject_KIND_SERVICE, w.Service("web").GetId()); got != (silent != nil) {
			t.Errorf("with the silent ports %v: got %t", silent, got)
		}
	}
}
