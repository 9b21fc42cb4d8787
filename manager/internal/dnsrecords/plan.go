package dnsrecords

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/dns01"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// A node stays published for grace without a session. After a failure, it must serve for hold before it returns.
const grace, hold = 8 * time.Second, time.Minute

// history has the last times at which a node was connected and was unfit.
type history struct{ connected, unfit time.Time }

// selectAddresses returns the addresses to publish, and the nodes' new histories. Without a fit node, it uses all
// connected nodes.
func selectAddresses(st *state.State, earlier map[string]history, now time.Time) ([]netip.Addr, map[string]history) {
	var fit, connected []netip.Addr
	histories := make(map[string]history)
	for n := range st.Nodes() {
		h := earlier[n.GetId()]
		if lifecycle.Connected(n) && !n.GetDescription().GetStopping() {
			h.connected = now
			connected = append(connected, addressesOf(n)...)
		}
		h.connected = cmp.Or(h.connected, now)
		if isUnfit(n) || now.Sub(h.connected) >= grace {
			h.unfit = now
		}
		histories[n.GetId()] = h
		if now.Sub(h.unfit) >= hold {
			fit = append(fit, addressesOf(n)...)
		}
	}
	if len(fit) == 0 {
		fit = connected
	}
	slices.SortFunc(fit, netip.Addr.Compare)
	return slices.Compact(fit), histories
}

// isUnfit reports whether a node is down, unwell or drained, or its proxy has failed.
func isUnfit(n *clusterpb.Node) bool {
	isUnwell := lifecycle.Connected(n) && !lifecycle.Well(n)
	isDrained := n.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN
	proxyFailed := slices.ContainsFunc(n.GetDescription().GetFindings(), func(f *clusterpb.Finding) bool {
		return finding.CauseOf(f.GetCode()) == whypb.Cause_CAUSE_PROXY_FAILED
	})
	return lifecycle.Down(n) || isUnwell || isDrained || proxyFailed
}

// addressesOf returns a private address only if the node's label names it, because the zone may be public.
func addressesOf(n *clusterpb.Node) []netip.Addr {
	addrs, isSet, _ := spec.DNSAddresses(n.GetSpec())
	if advertised, _ := netip.ParseAddrPort(n.GetDescription().GetControlAddr()); !isSet && cidr.IsPublic(advertised.Addr()) {
		return []netip.Addr{advertised.Addr()}
	}
	return addrs
}

func markerName(host string) string { return "_muster." + strings.Replace(host, "*", "_wildcard", 1) }

// plan returns the writes that give a host the addresses. A marker is added before its address and removed after it,
// so no crash leaves an address without an owner. A conflict prevents all writes except the withdrawal of the host.
func plan(c *clusterpb.Cluster, host string, addrs []netip.Addr, zone []dns01.Record) (add, remove []dns01.Record, conflict error) {
	var desired, own []dns01.Record
	recordOf := func(addr string) dns01.Record {
		if strings.Contains(addr, ":") {
			return dns01.Record{Name: host, Type: "AAAA", Value: addr}
		}
		return dns01.Record{Name: host, Type: "A", Value: addr}
	}
	for _, addr := range addrs {
		marker := fmt.Sprintf("%s/%d/%s", c.GetId(), c.GetRecovery().GetEpoch(), addr)
		desired = append(desired, dns01.Record{Name: markerName(host), Type: "TXT", Value: marker}, recordOf(addr.String()))
	}
	zone = slices.DeleteFunc(slices.Clone(zone), func(r dns01.Record) bool {
		return r.Name != markerName(host) && (r.Name != host || r.Type != "A" && r.Type != "AAAA" && r.Type != "CNAME")
	})
	for _, r := range zone {
		var epoch uint64
		var addr string
		if _, err := fmt.Sscanf(r.Value, c.GetId()+"/%d/%s", &epoch, &addr); err != nil {
			continue
		}
		if epoch > c.GetRecovery().GetEpoch() {
			own = nil // a recovered copy of this cluster has taken over
			break
		}
		own = append(own, r, recordOf(addr))
	}
	foreign := without(zone, own)
	if len(foreign) > 0 && len(addrs) > 0 {
		r := slices.MaxFunc(foreign, func(a, b dns01.Record) int { return strings.Compare(a.Type+a.Value, b.Type+b.Value) })
		return nil, nil, fmt.Errorf("someone else owns the record %s %s %s: delete it, or remove the host from --acme-dns-publish", r.Name, r.Type, r.Value)
	}
	remove = without(without(zone, foreign), desired)
	slices.SortStableFunc(remove, func(a, b dns01.Record) int { return strings.Compare(a.Type, b.Type) })
	return without(desired, zone), remove, nil
}

func without(all, unwanted []dns01.Record) []dns01.Record {
	return slices.DeleteFunc(slices.Clone(all), func(r dns01.Record) bool { return slices.Contains(unwanted, r) })
}
