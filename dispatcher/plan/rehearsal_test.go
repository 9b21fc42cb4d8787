package plan

import (
	"testing"

	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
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
