package finding

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// The limits of one node's findings. Sizes are in bytes.
const (
	maxFindings, maxListSize = 64, 32 << 10
	maxText, maxKey          = 1 << 10, 128
	maxCommands              = 16
)

var validCode = lazyregexp.New(`^[a-z][a-z0-9-]{0,63}$`)

// OfNode returns the findings that a node reports, with that node as their subject and errors first. It merges
// findings with the same identity, and limits their number and size. The input may be untrusted, and is not modified.
func OfNode(nodeID, name string, reported []*clusterpb.Finding) []*clusterpb.Finding {
	subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_NODE, Id: nodeID, Name: oneLine(name, maxText)}
	var list []*clusterpb.Finding
	byID := make(map[string]*clusterpb.Finding)
	for _, r := range reported {
		f := &clusterpb.Finding{
			Code: r.GetCode(), Subject: subject, Key: oneLine(r.GetKey(), maxKey), PeerId: oneLine(r.GetPeerId(), maxKey),
			Severity: SeverityWarning, StartedAt: r.GetStartedAt(),
		}
		if !validCode.MatchString(f.GetCode()) {
			f.Code = Code(whypb.Cause_CAUSE_NODE_WARNING)
		}
		if named := VictimContainer + " " + f.GetKey(); IsOfContainer(f) && VictimOf(named).IsWorkload() {
			f.Key = named // an older node reports only the name
		}
		if byID[ID(f)] == nil {
			f.Remedy = oneLine(cmp.Or(Args{}.With(f).Fill(r.GetRemedy()), nodeRemedy(f)), maxText)
			byID[ID(f)] = f
			list = append(list, f)
		}
		merge(byID[ID(f)], r)
	}
	slices.SortStableFunc(list, func(a, b *clusterpb.Finding) int { return cmp.Compare(b.GetSeverity(), a.GetSeverity()) })
	size := 0
	for i, f := range list {
		size += proto.Size(f)
		if i == maxFindings || size > maxListSize {
			return list[:i]
		}
	}
	return list
}

// merge adds the evidence of a reported finding to f.
func merge(f, reported *clusterpb.Finding) {
	f.Cause = oneLine(f.GetCause()+"\n"+reported.GetCause(), maxText)
	f.Severity = max(f.GetSeverity(), reported.GetSeverity())
	f.Affected = Parts(f.GetAffected(), reported.GetAffected())
	if reported.GetStartedAt().AsTime().Before(f.GetStartedAt().AsTime()) {
		f.StartedAt = reported.GetStartedAt()
	}
	for _, c := range reported.GetCommands() {
		// A command is never shortened, because the rest could do something else.
		if len(f.GetCommands()) < maxCommands && c == oneLine(c, maxText) && !slices.Contains(f.GetCommands(), c) {
			f.Commands = append(f.Commands, c)
		}
	}
}

func oneLine(s string, limit int) string {
	lines := strings.FieldsFunc(strings.ReplaceAll(s, "\t", " "), func(r rune) bool { return r == '\n' || r == '\r' })
	return text.Clean(strings.Join(lines, "; "), limit)
}

// Line returns the cause, the code and the remedy of a finding, for a command's warning.
func Line(f *clusterpb.Finding) string {
	return f.GetCause() + " [" + f.GetCode() + "]. " + f.GetRemedy()
}

// Warnings returns a [Line] for each of a node's findings. An older daemon reports only the causes.
func Warnings(status *nodepb.GetStatusResponse) (lines []string) {
	if len(status.GetFindings()) == 0 {
		return status.GetWarnings()
	}
	for _, f := range status.GetFindings() {
		lines = append(lines, Line(f))
	}
	return lines
}

// SeverityName returns "warning" or "error".
func SeverityName(f *clusterpb.Finding) string {
	return strings.ToLower(strings.TrimPrefix(f.GetSeverity().String(), "SEVERITY_"))
}

// IsOfContainer reports whether a node's finding is about standalone containers, and not about the host.
func IsOfContainer(f *clusterpb.Finding) bool {
	return CauseOf(f.GetCode()) == whypb.Cause_CAUSE_CONTAINER_FAILING || VictimOf(f.GetKey()).Kind == VictimContainer
}
