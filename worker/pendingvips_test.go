package worker

import (
	"testing"

	"github.com/muster/muster/ingress/dns/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// vipOrderChecker is a resolver that detects premature VIPs. It records a VIP if the VIP arrives before it is
// programmed in the kernel.
type vipOrderChecker struct {
	*resolver
	reported []string
}

func (e *vipOrderChecker) Change(u *names.Update) error {
	for _, s := range u.Services {
		for _, addr := range s.Virtual {
			if w := e.m.plane.Want(); w == nil || w.Services.Len() == 0 || w.Services.Values()[0].Virtual[0] != addr {
				e.reported = append(e.reported, addr.String())
			}
		}
	}
	return e.resolver.Change(u)
}

// TestVIPIsNotResolvedUntilProgrammed gives a VIP to a service whose name resolved to its tasks. DNS must not
// return the VIP before it is routable.
func TestVIPIsNotResolvedUntilProgrammed(t *testing.T) {
	withMachine(t, func(m *machine) {
		r := &vipOrderChecker{resolver: &resolver{m: m, table: names.Empty()}}
		m.stop()
		m.adjust = func(cfg *Config) { cfg.Names = r }
		m.start()
		client := web("t1", lifecycle.Running)
		client.Attachments = append(client.Attachments, &clusterpb.Attachment{NetworkId: "shop", Addresses: []string{"10.1.0.2"}})
		// resolve returns the client's DNS response and checks that the index was acknowledged.
		resolve := func(virtual ...string) string {
			t.Helper()
			index := m.manager.Assign("n1", &dispatchpb.Assignments{
				Tasks:    []*dispatchpb.TaskAssignment{{Task: client}},
				Settings: &dispatchpb.Settings{SelfIndex: 1, Managers: []string{"m1"}, Networks: []*dispatchpb.Network{{Id: "shop", Subnets: []string{"10.1.0.0/24"}}}},
				Services: []*dispatchpb.MeshService{{
					ServiceId: "db", Name: "db", NetworkId: "shop", Virtual: virtual,
					Endpoints: []*dispatchpb.ServiceEndpoint{{TaskId: "r1", NodeId: "n2", Slot: 1, Addresses: []string{"10.1.0.3"}}},
				}},
			})
			m.settle()
			if got := m.manager.Acked("n1"); got != index {
				t.Errorf("acknowledged %d, want %d", got, index)
			}
			return r.query("t1", "db")
		}
		if got := resolve(); got != "10.1.0.3 " {
			t.Errorf("without a VIP the service resolves to %q", got)
		}
		if got := resolve("10.1.0.254"); got != "10.1.0.254 " {
			t.Errorf("with a VIP the service resolves to %q", got)
		}
		if len(r.reported) > 0 {
			t.Errorf("DNS returned %v before it was programmed in the kernel", r.reported)
		}
		if got := resolve(); got != "10.1.0.3 " {
			t.Errorf("after the VIP was removed the service resolves to %q", got)
		}
	})
}
