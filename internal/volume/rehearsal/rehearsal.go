// Package rehearsal has the rules that components share about a rehearsal, which is a copy of a cluster that tests a
// recovery. See manager/recovery/DESIGN.md.
package rehearsal

import (
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/logdriver"
)

// StandInLabel is the label of a node that replaces all nodes of the original cluster. Its value is "true".
const StandInLabel = "muster.stand-in"

// Of returns nil unless a cluster is a rehearsal.
func Of(c *clusterpb.Cluster) *clusterpb.Rehearsal { return c.GetRecovery().GetRehearsal() }

// DeniesEgress reports whether a cluster's containers must not reach other hosts.
func DeniesEgress(c *clusterpb.Cluster) bool { return Of(c) != nil && !Of(c).GetAllowEgress() }

// StandsIn reports whether a node is exempt from the placement rules that select nodes or separate tasks.
func StandsIn(n *clusterpb.Node) bool { return n.GetSpec().GetLabels()[StandInLabel] == "true" }

// ShipsLogs reports whether a task's log driver can send to another host.
func ShipsLogs(t *clusterpb.TaskSpec) bool {
	return !slices.Contains([]string{"", logdriver.Local, logdriver.JSONFile, logdriver.Journald, logdriver.None}, t.GetLog().GetName())
}

// Owns reports whether a rehearsal that began at start has created a node's volume.
func Owns(v *clusterpb.NodeVolume, start time.Time) bool {
	return !v.GetStandalone() && !v.GetCreatedAt().AsTime().Before(start)
}
