package recovery

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// stopOrders turns ACME orders off. A copy has the original's ACME account and DNS credentials, and would use up the
// original's rate limits. It would also take over the original's address records.
func stopOrders(c *clusterpb.Cluster) *raftpb.Change {
	next := cmp.Or(proto.CloneOf(c.GetSpec()), new(clusterpb.ClusterSpec))
	next.Acme = cmp.Or(next.GetAcme(), new(clusterpb.ACME))
	next.Acme.Directory = spec.NoACMEDirectory
	if dns := next.GetAcme().GetDns(); dns != nil {
		dns.Publish = nil
	}
	return state.PutClusterSpec(c.GetVersion(), next)
}
