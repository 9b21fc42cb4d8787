package volume

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// NeverWritten returns the sentinel used_at value of a volume copy that has only been mounted read-only.
func NeverWritten() time.Time { return time.Unix(0, 0) }

// Unwritten reports whether a copy has only been mounted read-only. It is also true for an [Untracked] copy.
func Unwritten(nodeVolume *clusterpb.NodeVolume) bool {
	if nodeVolume.GetUsedAt() == nil {
		return nodeVolume.GetStandalone()
	}
	return nodeVolume.GetUsedAt().AsTime().Equal(NeverWritten())
}

// Untracked reports whether a standalone copy may have writes that its node's report omits. Before state format 4,
// every standalone copy is reported as [NeverWritten]. From then on, an unwritten one has no used_at.
func Untracked(nodeVolume *clusterpb.NodeVolume) bool {
	return nodeVolume.GetStandalone() && nodeVolume.GetUsedAt() != nil && Unwritten(nodeVolume) && !IsExternal(nodeVolume.GetSpec())
}

// HasData reports whether a copy is on its node's disk and may have been written to.
// The host directory of a PersistentVolume counts as a copy. HasData is false for nil.
func HasData(nodeVolume *clusterpb.NodeVolume) bool {
	onDisk := !IsExternal(nodeVolume.GetSpec()) || kubename.HostDirectory(nodeVolume.GetSpec()) != ""
	return nodeVolume != nil && nodeVolume.GetTransfer() == nil && onDisk && !Unwritten(nodeVolume)
}

// CopyOn describes the copy of a volume that a node reports.
func CopyOn(n *clusterpb.Node, name string) *clusterpb.VolumeCopy {
	nodeVolume := On(n, name)
	return &clusterpb.VolumeCopy{NodeId: n.GetId(), Hostname: n.GetDescription().GetHostname(), CreatedAt: nodeVolume.GetCreatedAt(), UsedAt: nodeVolume.GetUsedAt()}
}

// IsCopy reports whether a node's volume is the directory that c describes, and is not an older snapshot of that
// directory. It ignores node IDs and hostnames, because both change when a host rejoins the cluster.
func IsCopy(nodeVolume *clusterpb.NodeVolume, c *clusterpb.VolumeCopy) bool {
	return c.GetCreatedAt() != nil && proto.Equal(nodeVolume.GetCreatedAt(), c.GetCreatedAt()) && !nodeVolume.GetUsedAt().AsTime().Before(c.GetUsedAt().AsTime())
}

// Superseded reports whether the copy on a node has been superseded.
func Superseded(v *clusterpb.Volume, nodeID string) bool {
	return slices.ContainsFunc(v.GetCopies(), func(c *clusterpb.VolumeCopy) bool {
		return c.GetNodeId() == nodeID && c.GetSuperseded() && !c.GetMissing()
	})
}

// Missing returns the copies that no node reports and that have not been superseded.
func Missing(v *clusterpb.Volume) (missing []*clusterpb.VolumeCopy) {
	for _, c := range v.GetCopies() {
		if c.GetMissing() && !c.GetSuperseded() {
			missing = append(missing, c)
		}
	}
	return missing
}

// Describe names a volume with the services that mount it: "volume data (service db)".
func Describe(name string, services []string) string {
	switch len(services) {
	case 0:
		return "volume " + name
	case 1:
		return fmt.Sprintf("volume %s (service %s)", name, services[0])
	}
	return fmt.Sprintf("volume %s (services %s)", name, strings.Join(services, ", "))
}

// maxLeftBehind limits how many volumes of a node LeftBehind names.
const maxLeftBehind = 100

// LeftBehind returns one warning for each volume on a node that is leaving the cluster. The users map
// lists the services that use each volume.
func LeftBehind(node string, names []string, users map[string][]string) (warnings []string) {
	// Put the volumes in use first, so that the limit drops only the unused volumes where possible.
	names = slices.Clone(names)
	slices.SortStableFunc(names, func(a, b string) int { return min(len(users[b]), 1) - min(len(users[a]), 1) })
	for _, name := range names[:min(len(names), maxLeftBehind)] {
		warnings = append(warnings, fmt.Sprintf("%s stays on node %s", Describe(name, users[name]), node))
	}
	if more := len(names) - maxLeftBehind; more > 0 {
		warnings = append(warnings, fmt.Sprintf("%d more volumes stay on node %s", more, node))
	}
	return warnings
}

// RemovalAdvice explains the effect of a node's removal on the services that need its volumes. The "recorded" argument
// specifies whether the cluster's state format can record a missing copy.
func RemovalAdvice(recorded bool) string {
	if recorded {
		return `a service that needs such a volume waits until the node rejoins, or until you bring the data back with "muster volume failover" (a standby), ` +
			`"muster backup restore" or "muster volume restore" (an archive); "muster volume choose --empty VOLUME" discards the data and starts it with an empty volume`
	}
	return `the cluster's state format cannot record where such a volume is, so it is paused when its node is removed: ` +
		`run "muster volume update --availability active VOLUME" after the node has rejoined; if you run it earlier, its service starts with an empty volume`
}
