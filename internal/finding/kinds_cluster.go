package finding

import (
	"time"

	whypb "github.com/muster/muster/proto/why/v1"
)

// clusterKinds are about the managers, the membership and the settings of the cluster.
var clusterKinds = []Kind{ //nolint:gochecknoglobals // a constant table
	{Cause: whypb.Cause_CAUSE_REHEARSAL, Title: "rehearsal", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"End the rehearsal on each of its nodes: muster swarm leave --force",
	}},
	{Cause: whypb.Cause_CAUSE_QUORUM_AT_RISK, Title: "quorum at risk", Severity: SeverityWarning, Remedies: []string{
		"See the managers and their failure tolerance: muster swarm health",
	}},
	{Cause: whypb.Cause_CAUSE_ROLE_CHANGE_STUCK, Title: "role change stuck", Severity: SeverityWarning, Delay: time.Minute, Remedies: []string{
		"Diagnose the node: muster node why {node}",
	}},
	{Cause: whypb.Cause_CAUSE_MANAGER_LAGGING, Title: "manager lagging", Severity: SeverityError, Delay: 20 * time.Second, Remedies: []string{
		"Compare it with the other managers: muster swarm health",
	}},
	{Cause: whypb.Cause_CAUSE_MANAGER_DISK, Title: "manager disk", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Check the disk of the state directory on {node}, and the daemon's log: journalctl -u muster",
	}},
	{Cause: whypb.Cause_CAUSE_CERTIFICATE_EXPIRING, Title: "certificate expiring", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Check the clocks. To replace the root and all node certificates: muster swarm ca --rotate",
	}},
	{Cause: whypb.Cause_CAUSE_MIXED_VERSIONS, Title: "mixed versions", Severity: SeverityWarning, Remedies: []string{
		"Install the same version on all nodes, and finish the upgrade: muster swarm upgrade",
	}},
	{Cause: whypb.Cause_CAUSE_RESTRICTION_UNENFORCED, Title: "restriction not enforced", Severity: SeverityWarning, Remedies: []string{
		"List the affected objects: kubectl get events --all-namespaces",
	}},
	{Cause: whypb.Cause_CAUSE_OVERLAY_UNENCRYPTED, Title: "overlay unencrypted", Severity: SeverityWarning, Remedies: []string{
		"Unpublish all ports, encrypt the data path, and publish them again:",
		"muster network rm ingress && muster network create --ingress --opt encrypted ingress",
	}},
	{Cause: whypb.Cause_CAUSE_NO_QUORUM, Title: "no quorum", Severity: SeverityError, Remedies: []string{
		"Check another manager too: this one may be the one that is cut off.",
		"Bring the missing managers back. Until then nothing is changed or replaced.",
		"Only if they are permanently lost, on one remaining manager: muster swarm recover",
	}},
	{Cause: whypb.Cause_CAUSE_RECEIVER_FAILING, Title: "notifications not delivered", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"Fix the receiver, then check it: muster notify test {receiver}. To change its URL, remove it and add it again.",
	}},
	{Cause: whypb.Cause_CAUSE_CREDENTIAL_EXPIRING, Title: "credential expiring", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"Replace it where it is used (muster token create {user}, or muster user cert). If it is unused: muster token revoke {token}",
	}},
	{Cause: whypb.Cause_CAUSE_NODE_LOCKED, Title: "node locked", Severity: SeverityError, Remedies: []string{
		"On {node}: muster swarm unlock",
	}},
	{Cause: whypb.Cause_CAUSE_NODE_EXCLUDED, Title: "node excluded", Severity: SeverityError, Remedies: []string{
		"Unless the error names another fix, run muster swarm leave --force on {node}, and join again.",
	}},
	{Cause: whypb.Cause_CAUSE_NODE_INACTIVE, Title: "not active", Verdict: verdictOK, Remedies: []string{
		"To give it tasks again: muster node update --availability active {node}",
	}},
}
