package plan

import (
	"net/netip"
	"slices"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/ruleset"
)

// putPolicy adds the network policy g for the tasks that g lists.
func (r *tableBuilder) putPolicy(g desired.Guard) {
	tasks := cidr.OfFamily(g.Tasks, r.v6)
	for _, task := range tasks {
		r.PutGuarded(task)
	}
	for _, c := range disjointCallers(g.Callers, r.v6) {
		for _, task := range tasks {
			for _, p := range c.From {
				if c.LastPort == c.To.Port {
					r.PutCaller(task, p, c.To.Protocol, c.To.Port)
				} else {
					ruleset.PutCallerRange(r.Table, task, p, c.To.Protocol, c.To.Port, c.LastPort)
				}
			}
		}
	}
}

// disjointCallers rewrites the callers of one family so that their port ranges and prefixes do not overlap. The result
// allows the same connections. The kernel rejects overlapping elements.
func disjointCallers(callers []desired.Caller, v6 bool) (disjoint []desired.Caller) {
	bounds := make(map[byte][]int) // by protocol: the first port of each range, and the port after it
	for _, c := range callers {
		bounds[c.To.Protocol] = append(bounds[c.To.Protocol], int(c.To.Port), int(max(c.To.Port, c.LastPort))+1)
	}
	for protocol, ports := range bounds {
		slices.Sort(ports)
		ports = slices.Compact(ports)
		for i, first := range ports[:len(ports)-1] {
			part := desired.Caller{To: desired.Listener{Protocol: protocol, Port: uint16(first)}, LastPort: uint16(ports[i+1] - 1)}
			for _, c := range callers {
				if desired.HasPort(c, part.To) {
					part.From = append(part.From, c.From...)
				}
			}
			part.From = cidr.Outermost(slices.DeleteFunc(part.From, func(p netip.Prefix) bool { return p.Addr().Is6() != v6 }))
			disjoint = append(disjoint, part)
		}
	}
	return disjoint
}
