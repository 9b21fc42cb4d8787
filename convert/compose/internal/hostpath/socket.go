package hostpath

import (
	"fmt"
	"slices"

	"github.com/muster/muster/internal/host/enginesocket"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// socketRemedy ends a message about Docker's socket.
const socketRemedy = "; for this cluster's containers, mount " + enginesocket.Default + " instead"

// replaceDockerSocket mounts muster's socket. The daemon option docker-socket would work too, but a server that replaces a
// lost one does not have it.
//
// A first replacement always has evidence: each eligible node has reported that Docker's socket is missing, and the same
// report covers muster's socket. Later deploys need no report, so that a node that is down does not change the service.
func (q query) replaceDockerSocket(eligible survey) Decision {
	engine := query{Source: &Source{Host: enginesocket.Default}, hosts: q.hosts}.survey(q.Mounts...)
	if !q.IsReplacedSocket && len(engine.missing) > 0 {
		action := Reject
		if q.idle { // no task of this deploy needs the socket
			action = Keep
		}
		return Decision{Action: action, Message: "no node has Docker's socket, but each serves its API in its run directory, " +
			"by default at " + enginesocket.Default + ": mount that path instead, and keep the target"}
	}
	d := q.warn(Keep, "is replaced by %s, which on a manager gives root access to every node, even with :ro", enginesocket.Default)
	if slices.ContainsFunc(q.hosts.Nodes, q.isRestrictedWorker) {
		d.Message += "; a worker returns 503 for requests about services: add the constraint node.role==manager, or the node label muster.access=read"
	}
	d.Message += "; to silence this warning, mount that path"
	if len(eligible.found) > 0 {
		d.Message += fmt.Sprintf("; to mount the socket on %s instead, list %s in x-muster.host", nodes(eligible.found), q.Name)
	}
	d.Host = enginesocket.Default
	return d
}

// isRestrictedWorker reports whether a node can run a task that mounts the source, and cannot read the cluster's state.
func (q query) isRestrictedWorker(n project.HostPaths) bool {
	isWorker := n.Node.GetRole() == clusterpb.NodeRole_NODE_ROLE_WORKER
	return isWorker && !call.GrantsRead(n.Node.GetSpec().GetLabels()) && isEligible(n, q.Mounts)
}

// keepDockerSocket warns, because dockerd shows none of the cluster's containers. The nodes do not report whether the
// path is a link to muster's socket.
func (q query) keepDockerSocket(eligible survey) Decision {
	if d := q.decideFound(); d.Action == Reject && !q.IsBound {
		return d
	}
	return q.warnOfFoundSocket(eligible)
}

func (q query) warnOfFoundSocket(eligible survey) Decision {
	return q.warn(Keep, "exists on %s, and may be Docker's%s; to keep it without this warning, list it in x-muster.host", nodes(eligible.found), socketRemedy)
}

// exemptDockerSocket warns, because a setting that is meant for data also prevents the replacement.
func (q query) exemptDockerSocket(eligible survey) Decision {
	switch {
	case q.IsReplacedSocket:
		return q.warn(Keep, "is no longer replaced by muster's socket, because of %s%s", q.KeptBy, socketRemedy)
	case len(eligible.found) > 0:
		return q.warnOfFoundSocket(eligible)
	case len(eligible.missing) > 0:
		return q.warn(Keep, "does not exist on %s, and is not replaced because of %s%s", nodes(eligible.missing), q.KeptBy, socketRemedy)
	}
	return Decision{}
}
