package health

import (
	"crypto/x509"
	"encoding/pem"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	"github.com/muster/muster/proto/role"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// The root certificate causes a warning when its remaining lifetime is below rootWarning, and a failure when it is
	// below rootFailure.
	rootWarning, rootFailure = 180 * day, 30 * day
	// maxNamed is the maximum number of nodes or versions that one message lists.
	maxNamed = 5
	// maxElections is the number of recent elections that a few failures can explain.
	maxElections = 4
	// timeoutRemedy is the advice for managers that cannot elect or keep a leader.
	timeoutRemedy = "if their links, disks or CPUs are slow, raise the daemon option raft-multiplier"
)

// checkQuorum checks the quorum, and fills in how many more manager failures the cluster can tolerate.
func (a *assessment) checkQuorum(h *quorumpb.GetHealthResponse, working uint32) {
	const check = quorumpb.Problem_CHECK_QUORUM
	switch {
	case working < h.GetQuorum():
		a.failf(check, "", "no quorum: %s finds %d of %d managers working, but needs %d; %s",
			a.name(a.evidence.Self), working, h.GetVoters(), h.GetQuorum(), a.quorumRemedy()).list(whypb.Cause_CAUSE_NO_QUORUM, "")
	case a.leader == "":
		a.failf(check, "", "%d of %d managers work, but there is no leader: check that they can reach each other; %s", working, h.GetVoters(), timeoutRemedy).
			list(whypb.Cause_CAUSE_NO_QUORUM, "")
	default:
		h.FailureTolerance = working - h.GetQuorum()
	}
	if n := a.evidence.RecentElections; n > maxElections {
		a.warnf(check, "", "the managers started %d elections in the last 10 minutes: %s", n, timeoutRemedy).
			list(whypb.Cause_CAUSE_QUORUM_AT_RISK, "elections")
	}
	if h.GetVoters()%2 == 0 {
		p := a.warnf(check, "", "%d managers tolerate no more failures than %d would: promote or demote a node",
			h.GetVoters(), h.GetVoters()-1)
		if !slices.ContainsFunc(a.evidence.Voters, a.isNew) {
			p.list(whypb.Cause_CAUSE_QUORUM_AT_RISK, "even")
		}
	}
}

// quorumRemedy returns the advice for a lost quorum. If this manager may have been removed while it was down, the
// advice is to rejoin instead of running a recovery. Such a manager also finds no quorum, but running a recovery on
// it would create a second cluster.
func (a *assessment) quorumRemedy() string {
	for _, report := range a.evidence.Reports {
		if report.Failure.GetCause() == whypb.Cause_CAUSE_CERTIFICATE_REFUSED {
			return `it may have been removed: if "muster node ls" on another manager does not list it, run "muster swarm leave --force" on it and join again`
		}
	}
	return `if the others are permanently lost, run "muster swarm recover"`
}

func (a *assessment) checkRoot() {
	const check = quorumpb.Problem_CHECK_CERTIFICATE
	c := a.state.Cluster()
	if c.GetRootRotation() != nil {
		a.warnf(check, "", "the root certificate is being rotated, which ends when every node has a new certificate")
	}
	block, _ := pem.Decode(c.GetRootCa())
	if block == nil {
		return
	}
	const expires = `the root certificate is valid only until %s: run "muster swarm ca --rotate"`
	switch root, err := x509.ParseCertificate(block.Bytes); {
	case err != nil:
		a.failf(check, "", "the root certificate cannot be read: %v", err).list(whypb.Cause_CAUSE_CERTIFICATE_REFUSED, "")
	case root.NotAfter.Sub(a.now) < rootFailure:
		a.failf(check, "", expires, root.NotAfter.Format(time.DateOnly)).list(whypb.Cause_CAUSE_CERTIFICATE_EXPIRING, "")
	case root.NotAfter.Sub(a.now) < rootWarning:
		a.warnf(check, "", expires, root.NotAfter.Format(time.DateOnly)).list(whypb.Cause_CAUSE_CERTIFICATE_EXPIRING, "")
	}
}

// checkWorkerDisks reports the workers whose disks are nearly full. checkManager reports the warnings of managers.
func (a *assessment) checkWorkerDisks() {
	var low []string
	for n := range a.state.Nodes() {
		if _, examined := a.evidence.Reports[n.GetId()]; !examined && lifecycle.Well(n) && diskspace.Pressure(n) != "" {
			low = append(low, a.name(n.GetId()))
		}
	}
	if len(low) > 0 {
		slices.Sort(low)
		a.warnf(quorumpb.Problem_CHECK_DISK, "", `workers have a nearly full disk: %s; see "muster node why"`, text.List(low, maxNamed))
	}
}

// checkNodes checks all nodes using only the state, because there may be too many nodes to query.
func (a *assessment) checkNodes() {
	var unhealthy []string
	versions, spare := make(map[string]bool), false
	for n := range a.state.Nodes() {
		if v := n.GetDescription().GetVersion(); v != "" {
			versions[v] = true
		}
		if _, examined := a.evidence.Reports[n.GetId()]; !examined && !lifecycle.Well(n) {
			unhealthy = append(unhealthy, a.name(n.GetId()))
		}
		spare = spare || role.Spare(n)
	}
	if len(versions) > 1 {
		a.warnf(quorumpb.Problem_CHECK_VERSION, "", "the nodes run different versions: %s", text.List(slices.Sorted(maps.Keys(versions)), maxNamed)).
			list(whypb.Cause_CAUSE_MIXED_VERSIONS, "")
	} else if c := a.state.Cluster(); c != nil && format.Of(c) < format.Newest {
		a.warnf(quorumpb.Problem_CHECK_VERSION, "", `the last upgrade is not finalized: run "muster swarm upgrade --finalize"`).
			list(whypb.Cause_CAUSE_MIXED_VERSIONS, "")
	}
	if len(unhealthy) > 0 {
		slices.Sort(unhealthy)
		a.warnf(quorumpb.Problem_CHECK_WORKER, "", `workers are not ready: %s; see "muster node why"`, text.List(unhealthy, maxNamed))
	}
	if a.state.Cluster().GetSpec().GetAutoPromote() && !spare {
		a.warnf(quorumpb.Problem_CHECK_QUORUM, "", "auto-promote is on, but no ready worker has the label %s=%s", role.SpareLabel, role.SpareValue).
			list(whypb.Cause_CAUSE_QUORUM_AT_RISK, "spare")
	}
}
