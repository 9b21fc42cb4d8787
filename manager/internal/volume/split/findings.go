package split

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/hostdata"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Findings reports each service whose tasks use separate data on several nodes, or have left data on another node.
func Findings(st *state.State) (found []*clusterpb.Finding) {
	for svc := range st.Services() {
		s := For(st, svc)
		var usage Usage
		for t := range st.TasksOf(svc.GetId()) {
			if hostdata.Started(t) && (lifecycle.Wanted(t) || job.IsScheduled(svc.GetSpec()) && t.GetSpecVersion() == svc.GetSpecVersion()) {
				usage.Add(s.Of(t), t.GetNodeId())
			}
		}
		problems, remedy := s.problems(usage, func(p *Peer) []string { return p.Running })
		if len(problems) == 0 {
			continue
		}
		found = append(found, &clusterpb.Finding{
			Code: finding.Code(whypb.Cause_CAUSE_DATA_SPLIT), Severity: finding.SeverityOf(whypb.Cause_CAUSE_DATA_SPLIT, 0),
			Subject: &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_SERVICE, Id: svc.GetId(), Name: svc.GetSpec().GetName()},
			Cause:   "service " + svc.GetSpec().GetName() + ": " + strings.Join(problems, "; "), Remedy: strings.ToUpper(remedy[:1]) + remedy[1:] + ".",
		})
	}
	return found
}

// Usage has the IDs of the nodes on which tasks use each storage.
type Usage map[Storage]map[string]bool

// Add records that a task uses its storage on a node.
func (u *Usage) Add(storage []Storage, nodeID string) {
	for _, of := range storage {
		if *u == nil {
			*u = make(Usage)
		}
		if (*u)[of] == nil {
			(*u)[of] = make(map[string]bool)
		}
		(*u)[of][nodeID] = true
	}
}

// maxProblems limits a message, because each slot can have its own bind mount.
const maxProblems = 3

// Warnings returns the warning about the split storage among u, if there is any. placed has the IDs of the nodes on
// which the service and its peers will run, by service ID.
func (s *Service) Warnings(u Usage, placed map[string][]string) []string {
	problems, remedy := s.problems(u, func(p *Peer) []string { return placed[p.Service.GetId()] })
	if len(problems) == 0 {
		return nil
	}
	return []string{"service " + s.service.GetSpec().GetName() + ": " + strings.Join(problems, "; ") + ": " + remedy}
}

// problems describes the split storage among u. The remedy is that of the first problem.
func (s *Service) problems(u Usage, nodesOf func(*Peer) []string) (problems []string, remedy string) {
	if problems = s.separations(nodesOf); len(problems) > 0 {
		remedy = "give these services the same constraint, such as node.hostname==NODE, on a node that has their data and room " +
			"for all tasks; if the directory is shared between the nodes, set the label " + hostdata.AllowSplitLabel + "=true (deploy.labels)"
	}
	for _, of := range slices.SortedFunc(maps.Keys(u), func(a, b Storage) int { return strings.Compare(a.String(), b.String()) }) {
		if len(problems) >= maxProblems {
			break
		}
		if problem := s.describe(of, u[of]); problem != "" {
			problems, remedy = append(problems, problem), cmp.Or(remedy, s.remedy(of))
		}
	}
	return problems, remedy
}
