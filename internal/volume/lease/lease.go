// Package lease has the rules that cut off the writers of a volume before an automatic failover replaces them. See
// DESIGN.md.
package lease

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/volume/movekind"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// Extension is the duration of the lease during a planned stop of the source's daemon. It ends before the failover of a
// node that has announced its stop is due.
const Extension = 9 * time.Minute

// Of returns the duration of a volume's lease, or 0 if it has none. An order without a second node has none, because the
// writers would depend on the managers alone.
func Of(v *clusterpb.Volume) time.Duration {
	if order := v.GetStandby(); order.GetTarget() != "" && order.GetTarget() != order.GetSource() {
		return order.GetLease().AsDuration()
	}
	return 0
}

// Revoked reports whether a failover or a restore waits for the lease of a volume, so that no grantor may renew it.
func Revoked(v *clusterpb.Volume) bool {
	if volume.FailingOver(v) {
		return movekind.RulesOf(v.GetMove()).AwaitsLease
	}
	r := v.GetRestore()
	return r.GetAwaitsLease() && volume.Restoring(v) && r.GetPhase() >= volume.RestoreStopping
}

// Validity returns how long after a granted request the source's writers are cut off. It is shorter than the
// lease's duration, because the grantors' clocks may run faster.
func Validity(duration time.Duration) time.Duration { return duration - duration/10 }

// Overrun returns how long the writers on a node may continue after the announced stop of its daemon, or 0. A record of
// the extension is not required, because the record ends before the failover is due. A host that shuts down stops them.
func Overrun(n *clusterpb.Node) time.Duration {
	if n.GetStatus().GetAnnounced() && !lifecycle.Connected(n) && !n.GetDescription().GetStopping() {
		return Validity(Extension)
	}
	return 0
}

// ExtendedWarning returns the warning for a command that does not wait for an extended lease.
func ExtendedWarning(name string) string {
	return "the lease of volume " + name + " was extended for a planned stop, so its old writers may still accept writes: start their node's daemon, or power the node off"
}

// NextVersion returns Volume.lease_version after the log entry with the given index has replaced the old order.
func NextVersion(v *clusterpb.Volume, old *clusterpb.VolumeStandby, index uint64) uint64 {
	switch next := v.GetStandby(); {
	case Of(v) == 0:
		return 0
	case Of(v) == old.GetLease().AsDuration() && next.GetSource() == old.GetSource() && next.GetTarget() == old.GetTarget():
		return v.GetLeaseVersion()
	}
	return index
}

// Report returns a node's report for the current lease of a volume, or nil. The epoch is the cluster's recovery epoch.
func Report(v *clusterpb.Volume, n *clusterpb.Node, epoch uint64) *clusterpb.VolumeFence {
	for _, reported := range n.GetVolumes() {
		f := reported.GetFence()
		if Of(v) > 0 && f != nil && reported.GetSpec().GetName() == v.GetId() && f.GetLeaseVersion() == v.GetLeaseVersion() && f.GetEpoch() == epoch {
			return f
		}
	}
	return nil
}

// SourceReport is like [Report] for the source, which may be nil. The last report counts if the copy is missing.
func SourceReport(v *clusterpb.Volume, source *clusterpb.Node, epoch uint64) *clusterpb.VolumeFence {
	if f := Report(v, source, epoch); f != nil {
		return f
	}
	if f := LostCopy(v).GetFence(); f.GetEpoch() == epoch {
		return f
	}
	return nil
}

// LostCopy returns the record of the source's copy if it went missing under the current lease, or else nil.
func LostCopy(v *clusterpb.Volume) *clusterpb.VolumeCopy {
	for _, c := range volume.Missing(v) {
		if Of(v) > 0 && c.GetNodeId() == v.GetStandby().GetSource() && c.GetFence().GetLeaseVersion() == v.GetLeaseVersion() {
			return c
		}
	}
	return nil
}

// LastHeartbeat returns the time of the last heartbeat of a node that is not connected.
func LastHeartbeat(n *clusterpb.Node) time.Time {
	return n.GetStatus().GetSince().AsTime().Add(-n.GetStatus().GetSilence().AsDuration())
}

// Obstacle returns the reason why a task could bypass the fence, such as "it uses the host's network", or "".
func Obstacle(t *clusterpb.TaskSpec) string {
	if network.Instead(t) == network.Host {
		return "it uses the host's network"
	}
	for _, c := range t.GetContainers() {
		if c.GetPrivileged() || slices.ContainsFunc(spec.HookCommands(c), (*clusterpb.HookCommand).GetPrivileged) {
			return "it is privileged"
		}
		for _, name := range c.GetCapAdd() {
			if slices.Contains([]string{spec.AllCapabilities, "CAP_NET_ADMIN", "CAP_SYS_ADMIN", "CAP_SYS_MODULE"}, name) {
				return "it has the capability " + name
			}
		}
		for _, m := range c.GetMounts() {
			if m.GetBind() != nil && !m.GetReadOnly() {
				return "it has a writable bind mount, through which it could serve a Unix socket"
			}
		}
	}
	return ""
}
