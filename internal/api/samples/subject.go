package samples

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	samplespb "github.com/muster/muster/proto/samples/v1"
	"github.com/muster/muster/proto/stack"
)

// The kinds of subjects.
const (
	Service = samplespb.Kind_KIND_SERVICE
	Route   = samplespb.Kind_KIND_ROUTE
	Volume  = samplespb.Kind_KIND_VOLUME
	Disk    = samplespb.Kind_KIND_DISK
)

// Key identifies a subject. It contains the ID, so a new object does not continue the series of an earlier one with the
// same name.
type Key struct {
	kind                         samplespb.Kind
	id, name, host, path, nodeID string
	exact                        bool
}

// KeyOf returns the key of a subject.
func KeyOf(s *samplespb.Subject) Key {
	k := Key{kind: s.GetKind(), id: s.GetId(), host: s.GetHost(), path: s.GetPath(), exact: s.GetExact(), nodeID: s.GetNodeId()}
	if IsLocal(s) {
		k.name = s.GetName()
	}
	return k
}

// IsLocal reports whether a subject has a separate series on each node.
func IsLocal(s *samplespb.Subject) bool { return s.GetKind() == Volume || s.GetKind() == Disk }

// VolumeSubject returns the subject of a node's copy of a volume.
func VolumeSubject(v *clusterpb.NodeVolume) *samplespb.Subject {
	return &samplespb.Subject{
		Kind: Volume, Id: v.GetCreatedAt().AsTime().Format(time.RFC3339Nano), Name: v.GetSpec().GetName(),
		Labels: v.GetSpec().GetLabels(), Stack: stack.Of(v.GetSpec()),
	}
}

// Name returns the display name of a subject.
func Name(s *samplespb.Subject) string {
	name := s.GetName()
	if s.GetKind() == Route {
		name = s.GetHost() + RoutePath(s)
	}
	if s.GetRemoved() {
		return name + " (removed)"
	}
	return name
}

// RoutePath returns the path of a route, and marks an exact path.
func RoutePath(s *samplespb.Subject) string {
	if s.GetExact() {
		return s.GetPath() + " (exact)"
	}
	return s.GetPath()
}

// Compare orders series by kind, name and node.
func Compare(x, y *samplespb.Series) int {
	a, b := x.GetSubject(), y.GetSubject()
	return cmp.Or(cmp.Compare(a.GetKind(), b.GetKind()), cmp.Compare(Name(a), Name(b)), cmp.Compare(a.GetNodeName(), b.GetNodeName()),
		cmp.Compare(firstStep(x), firstStep(y)), cmp.Compare(a.GetId(), b.GetId()))
}

func firstStep(s *samplespb.Series) uint32 {
	if len(s.GetPoints()) == 0 {
		return 0
	}
	return s.GetPoints()[0].GetStep()
}

// CheckSelection returns InvalidArgument if a request has too many names or an unknown kind.
func CheckSelection(r *samplespb.GetHistoryRequest) error {
	sel := r.GetSelector()
	if i := slices.IndexFunc(sel.GetKinds(), func(k samplespb.Kind) bool { return k < Service || k > Disk }); i >= 0 {
		return errtext.Invalidf("kind %d: must be a service, a route, a volume or a disk", sel.GetKinds()[i])
	}
	return cmp.Or(id.Few("nodes", r.GetNodeIds()), id.Few("services", sel.GetServices()), id.Few("stacks", sel.GetStacks()),
		id.Few("hosts", sel.GetHosts()), id.Few("volumes", sel.GetVolumes()))
}

// Selects reports whether a selector selects a subject.
func Selects(sel *samplespb.Selector, s *samplespb.Subject) bool {
	switch {
	case len(sel.GetKinds()) > 0 && !slices.Contains(sel.GetKinds(), s.GetKind()):
		return false
	case len(sel.GetServices())+len(sel.GetStacks())+len(sel.GetHosts())+len(sel.GetVolumes()) == 0:
		return true
	case slices.Contains(sel.GetStacks(), s.GetStack()):
		return true
	case IsLocal(s):
		return s.GetKind() == Volume && slices.Contains(sel.GetVolumes(), s.GetName())
	}
	isHost := func(host string) bool { return strings.EqualFold(strings.TrimSuffix(host, "."), s.GetHost()) }
	return slices.Contains(sel.GetServices(), s.GetId()) || slices.Contains(sel.GetServices(), s.GetName()) ||
		s.GetKind() == Route && slices.ContainsFunc(sel.GetHosts(), isHost)
}

// MaySelect is [Selects] for a service or route whose stack is unknown. It also accepts a name with the prefix of a
// selected stack.
func MaySelect(sel *samplespb.Selector, s *samplespb.Subject) bool {
	hasPrefix := func(name string) bool { return strings.HasPrefix(s.GetName(), name+"_") }
	if !IsLocal(s) && slices.ContainsFunc(sel.GetStacks(), hasPrefix) {
		return len(sel.GetKinds()) == 0 || slices.Contains(sel.GetKinds(), s.GetKind())
	}
	return Selects(sel, s)
}
