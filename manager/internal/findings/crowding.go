package findings

import (
	"fmt"
	"time"

	"github.com/muster/muster/manager/scheduler"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// crowdingFindings reports the services that would lose all replicas with one node.
func crowdingFindings(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	for svc, n := range scheduler.Crowded(st, now) {
		name := svc.GetSpec().GetName()
		subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_SERVICE, Id: svc.GetId(), Name: name}
		f := judge.NewFinding(subject, whypb.Cause_CAUSE_REPLICAS_ON_ONE_NODE,
			fmt.Sprintf("all replicas of service %s run on node %s, although another node could run some", name, lifecycle.NodeName(n)))
		f.Commands = []string{"muster service rebalance " + name}
		found = append(found, f)
	}
	return found
}
