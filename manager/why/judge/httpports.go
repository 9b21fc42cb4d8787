package judge

import (
	"slices"

	"github.com/muster/muster/dispatcher/plan"
	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/route/entrynode"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// rateClosedPorts makes a report of port 80 or 443 an error if it costs the peer its visitors. It drops the reports of
// two nodes about each other: those have no third node that could show that the ports are closed everywhere.
func rateClosedPorts(st *state.State, reports []*clusterpb.Finding) []*clusterpb.Finding {
	if !slices.ContainsFunc(reports, entrynode.ClosesPorts) || !routetraffic.HasRoutes(st) {
		return reports
	}
	withdrawn, _ := plan.WithdrawnNodes(st)
	counts := make(map[path]int)
	for _, f := range reports {
		if !entrynode.ClosesPorts(f) {
			continue
		}
		counts[pathOf(f)]++
		if slices.Contains(withdrawn, f.GetPeerId()) {
			causes.Rate(f, causes.Harm)
			f.Remedy = causes.JoinRemedies([]string{f.GetRemedy(), withdrawnRemedy})
		}
	}
	return slices.DeleteFunc(reports, func(f *clusterpb.Finding) bool {
		return entrynode.ClosesPorts(f) && counts[pathOf(f)] > 1
	})
}

const withdrawnRemedy = "Meanwhile, DNS and the health URL keep visitors away. " +
	"If the ports admit only a CDN or load balancer: muster swarm update --trusted-proxy RANGES"
