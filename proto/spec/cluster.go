package spec

import (
	"time"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
)

// ValidateCluster refuses settings the cluster could not work with.
func ValidateCluster(c *clusterpb.ClusterSpec) error {
	if d := HeartbeatPeriod(c); d < 100*time.Millisecond || d > time.Minute {
		return invalid("heartbeat period %s: use 100ms to 1m", d)
	}
	if d := CertExpiry(c); d < time.Hour {
		return invalid("certificate expiry %s: at least 1h", d)
	}
	return nil
}

// maxTaints is how many taints a node may have, and a service tolerate.
const maxTaints = 64

// ValidateNode refuses labels that no constraint could name, and taints that no
// service could tolerate.
func ValidateNode(n *clusterpb.NodeSpec) error {
	if len(n.GetTaints()) > maxTaints {
		return invalid("%d taints: at most %d", len(n.GetTaints()), maxTaints)
	}
	keys := make(map[string]bool)
	for _, s := range n.GetTaints() {
		t, err := constraint.ParseTaint(s)
		if err != nil {
			return err
		}
		if keys[t.Key] {
			return invalid("taint %s: the node has one with that key already", t)
		}
		keys[t.Key] = true
	}
	if err := call.CheckAccess(n.GetLabels()); err != nil {
		return err
	}
	return ValidateNodeLabels(n.GetLabels())
}
