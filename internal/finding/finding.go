// Package finding contains the rules that the sources and the views of findings share.
package finding

import (
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// The severities.
const (
	SeverityWarning = clusterpb.Finding_SEVERITY_WARNING
	SeverityError   = clusterpb.Finding_SEVERITY_ERROR
)

// KeyDown is the key of the finding of a node that is down. Its code is the reason.
const KeyDown = "down"

// KeyPaths is the key of the finding that combines the broken paths of a node.
const KeyPaths = "paths"

// KeyHTTPPorts is the key of a node's report that a peer has closed port 80 or 443.
const KeyHTTPPorts = "http"

// Error is a check's failure with the details of its finding. Unset fields take the defaults of the check and the
// cause.
type Error struct {
	Cause    whypb.Cause
	Evidence Evidence
	// Text must not change while the problem lasts, because each change is a raft write.
	Text string
	// The remaining fields are those of [clusterpb.Finding].
	Key      string
	Remedy   string
	Commands []string
	PeerID   string
	Affected []string
}

// Error returns the text.
func (e *Error) Error() string { return e.Text }

// Code returns the code of a cause, such as "forward-drop".
func Code(c whypb.Cause) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(c.String(), "CAUSE_"), "_", "-"))
}

// CauseOf is the inverse of [Code]. It returns zero for a code that only a newer version defines.
func CauseOf(code string) whypb.Cause {
	return whypb.Cause(whypb.Cause_value["CAUSE_"+strings.ToUpper(strings.ReplaceAll(code, "-", "_"))])
}

// ID returns the identity of a finding, which is constant from its start to its end.
func ID(f *clusterpb.Finding) string {
	return f.GetCode() + "/" + f.GetSubject().GetId() + "/" + f.GetKey()
}

// Incident is like [ID], but equates the codes between which one problem alternates. A down host refuses
// connections while it boots, and the lifetime of a crashing process varies.
func Incident(f *clusterpb.Finding) string {
	switch cause := CauseOf(f.GetCode()); {
	case f.GetKey() == KeyDown, cause == whypb.Cause_CAUSE_CRASH_LOOP, cause == whypb.Cause_CAUSE_EXITS_AT_ONCE, cause == whypb.Cause_CAUSE_EXITED:
		return f.GetSubject().GetId() + "/" + f.GetKey()
	default:
		return ID(f)
	}
}

// KindName returns the kind of a finding's subject, such as "node".
func KindName(f *clusterpb.Finding) string {
	return strings.ToLower(strings.TrimPrefix(f.GetSubject().GetKind().String(), "KIND_"))
}

// Label names the subject of a finding and its victim, as in "node n1" or "container db on node n1".
func Label(f *clusterpb.Finding) string {
	subject := KindName(f) + " " + f.GetSubject().GetName()
	if v := VictimOf(f.GetKey()); v.Name != "" {
		return v.Kind + " " + v.Name + " on " + subject
	}
	return subject
}

// JoinRemedies joins remedies into one line. A semicolon ends a command that more text follows.
func JoinRemedies(remedies []string) string {
	remedies = slices.Clone(remedies)
	for i := range len(remedies) - 1 {
		if !strings.HasSuffix(remedies[i], ".") && !strings.HasSuffix(remedies[i], ":") {
			remedies[i] += ";"
		}
	}
	return strings.Join(remedies, " ")
}
