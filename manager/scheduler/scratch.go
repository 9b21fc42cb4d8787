package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// PlaceScratch returns the nodes that could run a task on scratch copies of its volumes, in addition to their own
// tasks. Those with the most free memory come first. If there is none, it returns the reasons.
func PlaceScratch(s *state.State, t *clusterpb.Task, now time.Time) (able []*clusterpb.Node, objections string) {
	g := newGroup(t)
	g.tasks = []*clusterpb.Task{t}
	g.volumes, _ = withTopology(s, t)
	hosts := slices.Clone(newCluster(s, []*group{g}, now).hosts)
	slices.SortStableFunc(hosts, func(a, b *host) int { return cmp.Compare(b.memory, a.memory) })
	var reasons []string
	for _, h := range hosts {
		if g.rejectionReason(h) == "" {
			able = append(able, h.node)
		} else {
			reasons = append(reasons, fmt.Sprintf("%s (%s)", hostname(h), strings.Join(g.rejectionReasons(h), "; ")))
		}
	}
	slices.Sort(reasons)
	return able, text.List(reasons, maxNamedObjections)
}
