package judge

import (
	"cmp"
	"maps"
	"slices"

	causes "github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// path is an unordered pair of node IDs.
type path [2]string

func pathOf(f *clusterpb.Finding) path {
	a, b := f.GetSubject().GetId(), f.GetPeerId()
	return path{min(a, b), max(a, b)}
}

// unexplained keeps the reports with the deepest cause of each path, unless a finding of one of its ends explains them.
// That finding then gets the other end as its peer, which records that it breaks a path.
func unexplained(reports, own []*clusterpb.Finding) (kept []*clusterpb.Finding) {
	byDepth := func(a, b *clusterpb.Finding) int {
		return cmp.Or(cmp.Compare(b.GetSeverity(), a.GetSeverity()), cmp.Compare(causes.Explain(nodeCause(a)).Depth, causes.Explain(nodeCause(b)).Depth))
	}
	local := make(map[string][]*clusterpb.Finding)
	for _, f := range slices.SortedStableFunc(slices.Values(own), byDepth) {
		local[f.GetSubject().GetId()] = append(local[f.GetSubject().GetId()], f)
	}
	deepest := make(map[path]string)
	for _, f := range slices.SortedStableFunc(slices.Values(reports), byDepth) {
		p := pathOf(f)
		deepest[p] = cmp.Or(deepest[p], f.GetCode())
		ends := slices.Concat(local[p[0]], local[p[1]])
		i := slices.IndexFunc(ends, func(end *clusterpb.Finding) bool {
			if causes.KindOf(f).IsAboutPeer && end.GetSubject().GetId() != f.GetPeerId() && !breaksProbes(end) {
				return false
			}
			return causes.Explains(end, f) || end.GetCode() == f.GetCode() && nodeCause(f) == whypb.Cause_CAUSE_PACKET_LOSS
		})
		switch {
		case i >= len(local[p[0]]):
			ends[i].PeerId = p[0]
		case i >= 0:
			ends[i].PeerId = p[1]
		case deepest[p] == f.GetCode():
			kept = append(kept, f)
		}
	}
	return kept
}

// breaksProbes reports whether a node's fault can make the ports of other nodes look closed to it.
func breaksProbes(f *clusterpb.Finding) bool {
	breaks := causes.KindOf(f).Breaks
	return breaks != causes.PortTraffic && breaks != causes.RouteTraffic
}

// pathEnd is a node at the end of paths with the same fault.
type pathEnd struct{ node, code string }

// foldPaths attributes each path to its more likely source, and returns one finding per source and code. The source is
// the end with more broken paths, or else the end that has commands to run, or else the one with the higher index. The
// direction of a report does not count, so the subject stays the same when the other end reports the path too.
func foldPaths(st *state.State, reports []*clusterpb.Finding) (folded []*clusterpb.Finding) {
	paths, commands := make(map[pathEnd]map[path]bool), make(map[pathEnd]int)
	for _, f := range reports {
		commands[pathEnd{f.GetSubject().GetId(), f.GetCode()}] += len(f.GetCommands())
		for _, id := range pathOf(f) {
			end := pathEnd{id, f.GetCode()}
			if paths[end] == nil {
				paths[end] = make(map[path]bool)
			}
			paths[end][pathOf(f)] = true
		}
	}
	likelier := func(a, b pathEnd) int {
		x, _ := st.Node(a.node)
		y, _ := st.Node(b.node)
		return cmp.Or(len(paths[a])-len(paths[b]), commands[a]-commands[b], cmp.Compare(x.GetIndex(), y.GetIndex()), cmp.Compare(a.code, b.code))
	}
	bySource := make(map[pathEnd][]*clusterpb.Finding)
	for _, f := range reports {
		source := slices.MaxFunc([]pathEnd{{f.GetSubject().GetId(), f.GetCode()}, {f.GetPeerId(), f.GetCode()}}, likelier)
		if causes.KindOf(f).IsAboutPeer {
			source.node = f.GetPeerId()
		}
		bySource[source] = append(bySource[source], f)
	}
	for _, source := range slices.SortedFunc(maps.Keys(bySource), likelier) {
		folded = append(folded, mergeReports(st, source.node, bySource[source]))
	}
	return folded
}

// mergeReports returns one finding for the paths of a node. It prefers the node's own report, because commands apply
// to the reporter.
func mergeReports(st *state.State, nodeID string, reports []*clusterpb.Finding) *clusterpb.Finding {
	isOwn := func(f *clusterpb.Finding) bool { return f.GetSubject().GetId() == nodeID }
	merged := reports[max(0, slices.IndexFunc(reports, isOwn))]
	merged.Affected = affectedParts(st, nodeID, reports)
	peers := make(map[string]bool)
	var commands []string
	for _, f := range reports {
		if f.GetStartedAt().AsTime().Before(merged.GetStartedAt().AsTime()) {
			merged.StartedAt = f.GetStartedAt()
		}
		merged.Severity = max(merged.GetSeverity(), f.GetSeverity())
		if !isOwn(f) {
			peers[f.GetSubject().GetName()] = true
			continue
		}
		peers[state.NodeName(st, f.GetPeerId())] = true
		commands = append(commands, slices.DeleteFunc(f.GetCommands(), func(c string) bool { return slices.Contains(commands, c) })...)
	}
	if reporter := merged.GetSubject(); !isOwn(merged) {
		merged.Cause = reporter.GetName() + " reports: " + merged.GetCause()
		merged.Subject, merged.PeerId = NodeSubject(st, nodeID), reporter.GetId()
	}
	if causes.KindOf(merged).IsAboutPeer {
		merged.Remedy = causes.Remedy(merged, causes.Args{Peer: merged.GetSubject().GetName()})
	}
	if len(peers) > 1 {
		merged.Cause += " (affects the paths to " + list(slices.Sorted(maps.Keys(peers))) + ")"
	}
	merged.Key, merged.Commands = causes.KeyPaths, commands
	return merged
}

// affectedParts returns the ports in the reports about a node, and the peers whose paths broke well after the first. The
// reports of one fault arrive within seconds, and need no second notification.
func affectedParts(st *state.State, nodeID string, reports []*clusterpb.Finding) (parts []string) {
	first := slices.MinFunc(reports, func(a, b *clusterpb.Finding) int { return a.GetStartedAt().AsTime().Compare(b.GetStartedAt().AsTime()) })
	for _, f := range reports {
		parts = causes.Parts(parts, f.GetAffected())
		isLater := f.GetStartedAt().AsTime().Sub(first.GetStartedAt().AsTime()) > longGrace
		if !isLater || pathOf(f) == pathOf(first) || causes.KindOf(f).IsAboutPeer {
			continue
		}
		peer := f.GetPeerId()
		if peer == nodeID {
			peer = f.GetSubject().GetId()
		}
		parts = causes.Parts(parts, []string{state.NodeName(st, peer)})
	}
	return parts
}
