package plan

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/raftstore/state"
)

type viewOfCluster struct {
	*state.State
	cluster *clusterpb.Cluster
}

func (v viewOfCluster) Cluster() *clusterpb.Cluster { return v.cluster }

func TestRehearsalSendsNoTrafficOutside(t *testing.T) {
	for _, r := range []*clusterpb.Rehearsal{nil, {AllowEgress: true}, {}} {
		c, open := &clusterpb.Cluster{Recovery: &clusterpb.Recovery{Rehearsal: r}}, r == nil || r.GetAllowEgress()
		if isOutside(viewOfCluster{state.NewState(), c}, "192.0.2.9") != open {
			t.Errorf("rehearsal %v: a balancer's outside endpoint is used: %t", r, !open)
		}
		outside, inside := &clusterpb.Route{ForwardAuth: "https://login.example.com/check"}, &clusterpb.Route{ForwardAuth: "http://login/check"}
		if got := confineRoute(c, outside); got.GetForwardAuth() == "" || (routeopt.AuthServer(got).Name == "") != open {
			t.Errorf("rehearsal %v: the authentication server is %q", r, got.GetForwardAuth())
		}
		if confineRoute(c, inside) != inside {
			t.Errorf("rehearsal %v: an authentication server in the cluster was replaced", r)
		}
	}
}

type viewOfNode struct {
	*state.State
	node *clusterpb.Node
}

func (v viewOfNode) Node(string) (*clusterpb.Node, bool) { return v.node, true }

func TestRehearsalStartsOnANodeWhenItJoins(t *testing.T) {
	shared := shareSettings(&dispatchpb.Settings{RehearsalStartedAt: &timestamppb.Timestamp{Seconds: 100}})
	for joined, want := range map[int64]int64{50: 100, 200: 200} {
		n := &clusterpb.Node{Index: 1, CreatedAt: &timestamppb.Timestamp{Seconds: joined}}
		p := &Plan{view: viewOfNode{state.NewState(), n}, settings: shared}
		if got := p.settingsFor("n").GetRehearsalStartedAt().GetSeconds(); got != want {
			t.Errorf("a node that joined at %d deletes the volumes from %d on, want %d", joined, got, want)
		}
	}
}
