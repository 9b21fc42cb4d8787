package silences

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/silence"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/lookup"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// resolve returns a silence that has only the subject to which ref refers. ID prefixes are not accepted, because a
// mistyped name could match one.
func resolve(st *state.State, ref string) (*clusterpb.Silence, error) {
	kind, name, _ := strings.Cut(ref, "/")
	found := slices.DeleteFunc(subjectsNamed(st, name), func(s *clusterpb.Silence) bool {
		return !strings.HasPrefix(silence.Subject(s), kind+"/")
	})
	if len(found) == 0 {
		found = subjectsNamed(st, ref)
	}
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("no node, service, route, volume or failing container is named %s: %w",
			text.Quote(ref), errdefs.ErrNotFound)
	case 1:
		return found[0], nil
	}
	var choices []string
	for _, s := range found {
		choices = append(choices, silence.Subject(s))
	}
	return nil, errtext.Invalidf("subject %s is ambiguous: use an ID, or one of %s", text.Quote(ref), text.List(choices, 5))
}

// checkSubject rejects a silence that would cover nothing, because its code is about another kind of subject.
func checkSubject(st *state.State, code string, s *clusterpb.Silence) error {
	kind, subject := finding.Explain(finding.CauseOf(code)), s.GetSubject()
	isOfNode := kind.Disables || kind.FailsTasks || kind.Cause == whypb.Cause_CAUSE_DISK_PRESSURE
	// A task that cannot start has the code of its node's fault.
	isListed := func(f *clusterpb.Finding) bool {
		return f.GetCode() == code && f.GetSubject().GetId() == subject.GetId()
	}
	switch isNode := subject.GetKind() == clusterpb.FindingSubject_KIND_NODE; {
	case kind.IsOfService && s.GetContainer() != "":
		return errtext.Invalidf("%s is not a finding of a standalone container: use container-failing", code)
	case kind.IsOfService && isNode:
		return errtext.Invalidf("%s is not a finding of a node: name the service or route, or use the code all for the node", code)
	case isOfNode && !isNode && subject.GetKind() != clusterpb.FindingSubject_KIND_CLUSTER && !slices.ContainsFunc(judge.ServiceFindings(st, time.Now()), isListed):
		return errtext.Invalidf("%s is a finding of a node, and %s does not have it: name the node", code, silence.Subject(s))
	}
	return nil
}

// subjectsNamed returns a silence for each subject that has a name or an ID.
func subjectsNamed(st *state.State, ref string) (found []*clusterpb.Silence) {
	svc, _ := lookup.Service(st, ref) // if there is none, the candidate does not exist
	host, _, _ := strings.Cut(ref, "/")
	candidates := []*clusterpb.FindingSubject{
		judge.ClusterSubject(st),
		{Kind: clusterpb.FindingSubject_KIND_SERVICE, Id: svc.GetId(), Name: svc.GetSpec().GetName()},
		{Kind: clusterpb.FindingSubject_KIND_ROUTE, Id: host, Name: ref},
		{Kind: clusterpb.FindingSubject_KIND_VOLUME, Id: ref, Name: ref},
	}
	container, onNode, _ := strings.Cut(ref, "@")
	isOfContainer := func(f *clusterpb.Finding) bool { return container != "" && silence.Container(f) == container }
	for n := range st.Nodes() {
		node := judge.NodeSubject(st, n.GetId())
		candidates = append(candidates, node)
		isSelected := slices.Contains([]string{"", node.GetName(), node.GetId()}, onNode)
		if isSelected && slices.ContainsFunc(n.GetDescription().GetFindings(), isOfContainer) {
			found = append(found, &clusterpb.Silence{Subject: node, Container: container})
		}
	}
	for _, c := range candidates {
		if ref != "" && (c.GetName() == ref || c.GetId() == ref) && exists(st, c) {
			found = append(found, &clusterpb.Silence{Subject: c})
		}
	}
	return found
}

// exists reports whether a subject can have findings. The backups of a volume and the DNS records of a host can have
// them after their object is gone.
func exists(st *state.State, subject *clusterpb.FindingSubject) bool {
	switch id := subject.GetId(); subject.GetKind() {
	case clusterpb.FindingSubject_KIND_NODE:
		_, ok := st.Node(id)
		return ok
	case clusterpb.FindingSubject_KIND_SERVICE:
		_, ok := st.Service(id)
		return ok
	case clusterpb.FindingSubject_KIND_ROUTE:
		h, _ := st.Host(id)
		_, isPublished := st.Secrets().GetPublishedHosts()[subject.GetName()]
		isHost := subject.GetName() == id && len(h.GetRoutes()) > 0
		return isHost || isPublished || len(silence.Routes(h, subject)) > 0
	case clusterpb.FindingSubject_KIND_VOLUME:
		_, hasBackups := state.BackupSet(st, id)
		return hasBackups || volumeapi.Named(st, id) != nil || len(st.VolumeUsers()[id]) > 0
	default:
		return id == st.Cluster().GetId()
	}
}
