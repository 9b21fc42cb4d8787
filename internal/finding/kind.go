package finding

import (
	"cmp"
	"slices"
	"sync"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	verdictOK = whypb.Verdict_VERDICT_OK
	waiting   = whypb.Verdict_VERDICT_WAITING

	readLogs      = "Read its logs: muster service logs {service}"
	runDoctor     = "See all findings, on {node}: muster node doctor"
	printCommands = "To print the commands, on {node}: muster node doctor"
	removeNode    = "If it is permanently lost: muster node rm --force {node}"
	freeSpace     = "Free space on {node}, for example with muster image prune --all. The node recovers automatically."
	findUsage     = "List the containers, volumes, logs and images that use the space: muster system df --verbose"
)

// The remedies that "why" adds or replaces, depending on the evidence.
const (
	LogIn         = "Log in (muster login), and send the credentials: muster service update --with-registry-auth {service}"
	Promote       = "The canaries are waiting for you: muster service promote {service}"
	RollBack      = "Roll back: muster service rollback {service}"
	RollBackIfNew = "If it started with an update: muster service rollback {service}"
)

// Kind declares everything about a finding that depends only on its cause. Each kinds_*.go file has those of one subject.
type Kind struct {
	// Cause determines the [Code].
	Cause whypb.Cause
	Title string
	// Verdict is that of "why". The default is "broken".
	Verdict whypb.Verdict
	// Severity is unset for a state that is never listed. The evidence in ErrorIf or WarningIf overrides it, in that
	// order. See [SeverityOf].
	Severity           clusterpb.Finding_Severity
	ErrorIf, WarningIf Evidence
	// Delay is how long a finding must last before managers list it. One without a start time is only sent later.
	Delay time.Duration
	// Explains has the effects of this kind, which [Fold] removes.
	Explains []whypb.Cause
	// Remedies are templates for [Args.Fill].
	Remedies []string

	// IsOfService is set for the kinds about services, tasks and routes. It follows from the tables.
	IsOfService bool
	// Depth is the position among the faults of nodes, from 1, so that a cause precedes its effects. It follows from the
	// order of the tables, and is 0 for other kinds. The remaining fields apply only to the faults of nodes.
	Depth int
	// Disables is set if the node starts no tasks, and CutsOff if the tunnel to the peer carries no traffic.
	Disables, CutsOff bool
	// FailsTasks is set if the running tasks of the node may fail too, while the finding is an error.
	FailsTasks bool
	// Incidental is set if the fault is irrelevant to the diagnosis of a service.
	Incidental bool
	// IsAboutPeer is set if the subject is the peer, rather than the more likely end of the path.
	IsAboutPeer bool
	Breaks      Traffic
}

// Traffic is a part of the traffic of services.
type Traffic int

// The traffic that a node's fault can break.
const (
	NoTraffic        Traffic = iota
	TaskTraffic              // of the node's own tasks
	ForwardedTraffic         // all that passes the node
	OverlayTraffic           // between nodes
	PortTraffic              // to the published ports that the finding names
	RouteTraffic             // through the HTTP proxy
	WakeTraffic              // to services that have scaled to zero
)

// pathFaults are the failed probes that a broken data path on either end causes.
var pathFaults = []whypb.Cause{ //nolint:gochecknoglobals // a constant table
	whypb.Cause_CAUSE_ADDRESS_FAMILY, whypb.Cause_CAUSE_BEHIND_NAT, whypb.Cause_CAUSE_TUNNEL_CLOSED, whypb.Cause_CAUSE_PEER_UNREACHABLE,
	whypb.Cause_CAUSE_MESH_DRIFT, whypb.Cause_CAUSE_NETWORK_FAULT, whypb.Cause_CAUSE_CONNECTIONS_FAILING, whypb.Cause_CAUSE_PORT_UNREACHABLE,
	whypb.Cause_CAUSE_PROXY_CANNOT_CONNECT,
}

var kinds = sync.OnceValue(func() map[whypb.Cause]Kind { //nolint:gochecknoglobals // a constant table
	all := make(map[whypb.Cause]Kind)
	ofNodes := slices.Concat(nodeKinds, networkKinds, hostKinds)
	for i, k := range slices.Concat(ofNodes, serviceKinds, clusterKinds, volumeKinds) {
		k.Verdict = cmp.Or(k.Verdict, whypb.Verdict_VERDICT_BROKEN)
		if i < len(ofNodes) {
			k.Depth = i + 1
		}
		k.IsOfService = i >= len(ofNodes) && i < len(ofNodes)+len(serviceKinds)
		all[k.Cause] = k
	}
	return all
})

// Explain returns the declaration of a cause, or the zero value if the cause is unknown.
func Explain(c whypb.Cause) Kind { return kinds()[c] }

// KindOf returns the declaration of a finding's code, or the zero value if the code is unknown.
func KindOf(f *clusterpb.Finding) Kind { return Explain(CauseOf(f.GetCode())) }

// Explains reports whether the kind of effect follows from that of cause. A warning does not explain an error, and the
// symptom of one workload explains nothing.
func Explains(cause, effect *clusterpb.Finding) bool {
	if VictimOf(cause.GetKey()).IsWorkload() || isNewOutage(cause, effect) {
		return false
	}
	return cause.GetSeverity() >= effect.GetSeverity() && slices.Contains(KindOf(cause).Explains, CauseOf(effect.GetCode()))
}

// isNewOutage reports whether traffic broke well after a silenced cause began. The silence does not accept that.
func isNewOutage(cause, effect *clusterpb.Finding) bool {
	const detectionTime = 2 * time.Minute
	isLater := effect.GetStartedAt().AsTime().Sub(cause.GetStartedAt().AsTime()) > detectionTime
	return cause.GetSilence() != nil && isLater && KindOf(effect).Breaks != NoTraffic
}

// Fold returns the findings that no other finding about the same subject explains.
func Fold(list []*clusterpb.Finding) []*clusterpb.Finding {
	subject := func(f *clusterpb.Finding) string { return KindName(f) + "/" + f.GetSubject().GetId() }
	bySubject := make(map[string][]*clusterpb.Finding)
	for _, f := range list {
		bySubject[subject(f)] = append(bySubject[subject(f)], f)
	}
	return slices.DeleteFunc(slices.Clone(list), func(f *clusterpb.Finding) bool {
		return slices.ContainsFunc(bySubject[subject(f)], func(other *clusterpb.Finding) bool { return Explains(other, f) })
	})
}
