package kubeapi

import (
	"testing"

	"github.com/muster/muster/manager/api/stack/plan"
	"github.com/muster/muster/manager/resolver"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestFirstWritesOfTwoNamespacesBothSucceed(t *testing.T) {
	f := newFixture(t)
	const balancer = `balancers{name:"web" network:"kubernetes" ports{port:80 target:80}}`
	other := f.request(balancer)
	other.Stack = "blog"
	f.Races = append(f.Races, func(st *state.State) *raftpb.Change {
		change, _, err := plan.Documents(st, resolver.Stored, other)
		if err != nil {
			t.Fatal(err)
		}
		return change
	})
	f.write(balancer)
}
