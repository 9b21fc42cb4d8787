package trouble

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/route/closedport"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// maxFailures limits the failures of one check, because they are stored in the node's description.
const maxFailures = 16

// Failure is one problem that a check keeps detecting, with its last error.
type Failure struct {
	Check
	Err error
	// Since is the time of the first probe that detected the problem.
	Since time.Time
}

// String returns a human-readable one-line description.
func (f Failure) String() string {
	if f.Name == "" {
		return f.Err.Error()
	}
	return f.Name + ": " + f.Err.Error()
}

// Finding returns the failure as a finding without a subject. [Findings] completes it.
func (f Failure) Finding() *clusterpb.Finding {
	d := f.classify()
	return &clusterpb.Finding{
		Code: finding.Code(d.Cause), Key: d.Key, Severity: f.severity(), Cause: f.String(), Remedy: d.Remedy, Commands: d.Commands,
		PeerId: d.PeerID, Affected: d.Affected, StartedAt: timestamppb.New(f.Since),
	}
}

// Covers reports whether the result of a one-time probe is the same problem as f, or an effect of f on this node.
func (f Failure) Covers(probed *whypb.Finding) bool {
	d := f.classify()
	isOfNode := d.PeerID == "" && !finding.VictimOf(d.Key).IsWorkload()
	return d.PeerID == probed.GetPeerId() &&
		(d.Cause == probed.GetCause() || isOfNode && slices.Contains(finding.Explain(d.Cause).Explains, probed.GetCause()))
}

// Findings returns the failures as the findings of a node. nodeID is empty outside a cluster.
func Findings(nodeID, name string, failures []Failure) []*clusterpb.Finding {
	var list []*clusterpb.Finding
	for _, f := range failures {
		list = append(list, f.Finding())
	}
	return finding.OfNode(nodeID, name, list)
}

// Texts describes the failures that keep the node from working, and the warnings.
func Texts(failures []Failure) (conditions, warnings []string) {
	for _, f := range failures {
		if f.Warning {
			warnings = append(warnings, f.String())
		} else {
			conditions = append(conditions, f.String())
		}
	}
	return conditions, warnings
}

// classify returns the details of the error, completed with the defaults of the check.
func (f Failure) classify() finding.Error {
	d, detailed := detailsOf(f.Err)
	switch {
	case detailed:
		d.Key = cmp.Or(d.Key, d.PeerID)
	case f.Warning && errors.Is(f.Err, errHung): // a timeout is not evidence of the check's cause
		d = finding.Error{Cause: whypb.Cause_CAUSE_NODE_WARNING, Key: f.Name}
	case !f.Warning && (errors.Is(f.Err, syscall.ENOSPC) || errors.Is(f.Err, syscall.EDQUOT)):
		d.Cause = whypb.Cause_CAUSE_DISK_FULL
	default:
		d.Key = f.Name
	}
	fallback := whypb.Cause_CAUSE_NODE_UNWELL
	if f.Warning {
		fallback = whypb.Cause_CAUSE_NODE_WARNING
	}
	d.Cause = cmp.Or(d.Cause, f.Cause, fallback)
	return d
}

// severity returns the severity that the failure's kind declares. A failure that stops the node is an error.
func (f Failure) severity() clusterpb.Finding_Severity {
	switch d := f.classify(); {
	case d.Evidence == 0 && f.Severity != 0 && !errors.Is(f.Err, errHung):
		return f.Severity
	case d.Evidence == 0 && !f.Warning:
		return finding.SeverityOf(whypb.Cause_CAUSE_NODE_UNWELL, 0)
	default:
		return finding.SeverityOf(d.Cause, d.Evidence)
	}
}

// conclusive reports whether the probe detected a specific problem, rather than failing itself.
func (f Failure) conclusive() bool {
	return !errors.Is(f.Err, errHung) && f.classify().Cause != whypb.Cause_CAUSE_NODE_WARNING
}

// continues reports whether two failures of a check are the same problem.
func (f Failure) continues(other Failure) bool {
	a, b := f.classify(), other.classify()
	return a.Cause == b.Cause && a.Key == b.Key
}

// split returns the separate problems in an error. Joined errors without details are one problem.
func split(err error) (errs []error) {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if _, detailed := detailsOf(err); !ok || !detailed {
		return []error{err}
	}
	for _, part := range joined.Unwrap() {
		errs = append(errs, split(part)...)
	}
	return errs
}

func detailsOf(err error) (d finding.Error, ok bool) {
	if e, ok := errors.AsType[*finding.Error](err); ok {
		return *e, true
	}
	if e, ok := errors.AsType[*closedport.Error](err); ok {
		return finding.Error{Cause: whypb.Cause_CAUSE_ROUTE_PORT_CLOSED, Commands: e.Commands}, true
	}
	f, ok := errors.AsType[*ingress.Finding](err)
	if !ok {
		return d, false
	}
	d.Cause, d.PeerID, d.Commands = faults[f.Fault], f.NodeID, f.Commands
	if f.Fault == ingress.PortUnreachable || f.Fault == ingress.PortShadowed {
		d.Affected = f.Ports
	}
	switch isHTTP := slices.Contains(f.Ports, "80/tcp") || slices.Contains(f.Ports, "443/tcp"); {
	case f.Fault == ingress.PortDropped:
		d.Key = strings.Join(f.Ports, " ")
		d.Remedy = "On {node}, check the firewall. If the change is intended: muster findings silence connections-failing {node} --reason intended"
	case f.Fault == ingress.PortUnreachable && isHTTP:
		d.Key = finding.KeyHTTPPorts
	case f.Service != "":
		d.Key = finding.Victim{Kind: finding.VictimService, Name: f.Service}.Key()
	}
	return d, true
}

// faults classifies the faults of the data plane. The others get the cause of their check.
var faults = map[ingress.Fault]whypb.Cause{ //nolint:gochecknoglobals // a constant table
	ingress.TunnelSilent:    whypb.Cause_CAUSE_TUNNEL_CLOSED,
	ingress.PathNarrow:      whypb.Cause_CAUSE_MTU_TOO_LARGE,
	ingress.BehindNAT:       whypb.Cause_CAUSE_BEHIND_NAT,
	ingress.FamilyMismatch:  whypb.Cause_CAUSE_ADDRESS_FAMILY,
	ingress.PeerUnreachable: whypb.Cause_CAUSE_PEER_UNREACHABLE,
	ingress.NotListening:    whypb.Cause_CAUSE_NOT_LISTENING,
	ingress.ForwardDropped:  whypb.Cause_CAUSE_FORWARD_DROP,
	ingress.PacketLoss:      whypb.Cause_CAUSE_PACKET_LOSS,
	ingress.PortDropped:     whypb.Cause_CAUSE_CONNECTIONS_FAILING,
	ingress.PortUnreachable: whypb.Cause_CAUSE_PORT_UNREACHABLE,
	ingress.PortShadowed:    whypb.Cause_CAUSE_PORT_TAKEN,
}
