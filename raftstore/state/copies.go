package state

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

const (
	// maxMissingCopies limits the missing copies that are recorded for one volume.
	maxMissingCopies = 16
	// maxVolumeRecords is a soft limit on volume records, because every record is sent to every node. Once the limit is
	// reached, the loss of a volume is recorded only if a service mounts the volume.
	maxVolumeRecords = 2000
	// rejoinOverlap is how long a host's old node may still appear connected after the host has
	// rejoined as a new node.
	rejoinOverlap = time.Minute
)

// RecordsCopies reports whether the cluster's state format has Volume.copies.
func RecordsCopies(s *State) bool { return objectsOf(s).recordsCopies() }

func (o *objects) recordsCopies() bool { return feature.VolumeCopies.In(o.cluster.one()) }

// VolumeCopies returns the copies that may hold the current data of a volume. A copy qualifies if it was written to and
// is not superseded, even if the copy is missing. Standalone copies qualify only if no other copy does.
func VolumeCopies(s *State, name string) []*clusterpb.VolumeCopy {
	if copies := objectsOf(s).clusterCopies(name); len(copies) > 0 {
		return copies
	}
	copies := objectsOf(s).writtenCopies(name, true)
	for _, n := range VolumeHolders(s, name) {
		if volume.Untracked(volume.On(n, name)) {
			copies = append(copies, volume.CopyOn(n, name))
		}
	}
	return copies
}

func (o *objects) clusterCopies(name string) []*clusterpb.VolumeCopy {
	v, _ := o.Volume(name)
	return append(o.writtenCopies(name, false), volume.Missing(v)...)
}

// volumeCopies is [VolumeCopies] without untracked copies, which earlier releases ignore when they apply a command.
func (o *objects) volumeCopies(name string) []*clusterpb.VolumeCopy {
	if copies := o.clusterCopies(name); len(copies) > 0 {
		return copies
	}
	return o.writtenCopies(name, true)
}

// writtenCopies returns the reported copies that were written to and are not superseded: either the standalone copies,
// or the others. Before state format 4, no standalone copy is reported as written.
func (o *objects) writtenCopies(name string, standalone bool) (copies []*clusterpb.VolumeCopy) {
	v, _ := o.Volume(name)
	holders := o.volumeHolders(name)
	for _, n := range holders {
		on := volume.On(n, name)
		if volume.HasData(on) && on.GetStandalone() == standalone && !volume.Superseded(v, n.GetId()) && !hasRejoined(n, name, holders) {
			copies = append(copies, volume.CopyOn(n, name))
		}
	}
	return copies
}

// hasRejoined reports whether the host of node n has rejoined the cluster as a new node, and the new node now reports
// n's copy of a volume. That happens when a host leaves the cluster while it cannot reach a manager, and then joins
// again. If n stayed connected for rejoinOverlap or longer after the new node joined, the new node is not the same host
// but a clone of it. The clone's copy is out of date, so hasRejoined returns false.
func hasRejoined(n *clusterpb.Node, name string, holders []*clusterpb.Node) bool {
	if lifecycle.Connected(n) {
		return false
	}
	c := volume.CopyOn(n, name)
	return slices.ContainsFunc(holders, func(other *clusterpb.Node) bool {
		joined := other.GetCreatedAt().AsTime()
		return joined.After(n.GetCreatedAt().AsTime()) && joined.After(c.GetCreatedAt().AsTime()) &&
			n.GetStatus().GetSince().AsTime().Before(joined.Add(rejoinOverlap)) && volume.IsCopy(volume.On(other, name), c)
	})
}

// DataOn returns the names of the volumes whose current data may be on a node, according to [VolumeCopies]. It
// omits anonymous volumes, because no task waits for them.
func DataOn(s *State, n *clusterpb.Node) (names []string) {
	for _, nodeVolume := range n.GetVolumes() {
		if nodeVolume.GetAnonymous() != nil {
			continue
		}
		name := nodeVolume.GetSpec().GetName()
		if v, _ := s.Volume(name); volume.HasData(nodeVolume) && !v.GetRemoved() && slices.ContainsFunc(VolumeCopies(s, name), presentOn(n.GetId())) {
			names = append(names, name)
		}
	}
	return names
}

func presentOn(nodeID string) func(*clusterpb.VolumeCopy) bool {
	return func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() == nodeID && !c.GetMissing() }
}

// RemovalWarnings names the volumes that would stay on these nodes after their removal, and explains the effect
// on the services that use those volumes.
func RemovalWarnings(s *State, nodes ...*clusterpb.Node) (warnings []string) {
	users := s.VolumeUsers()
	var restores []string
	for _, n := range nodes {
		var left []string
		for _, name := range DataOn(s, n) {
			if v, _ := s.Volume(name); v.GetRestore().GetPhase() == volume.RestorePending {
				restores = append(restores, volume.Describe(name, users[name])+` is now restored from its backup: see "muster backup restore --status"`)
			} else {
				left = append(left, name)
			}
		}
		warnings = append(warnings, volume.LeftBehind(lifecycle.NodeName(n), left, users)...)
	}
	if len(warnings) > 0 {
		warnings = append(warnings, volume.RemovalAdvice(RecordsCopies(s)))
	}
	for _, n := range nodes {
		warnings = append(warnings, standbyWarnings(s, n)...)
	}
	return append(warnings, restores...)
}

// PauseVolumesOn returns changes that pause the volumes on nodes that are about to be removed, so that no task starts
// with an empty volume. The changes must precede the removal of the nodes. These changes are needed only if the state
// format lacks Volume.copies, so the result is nil in newer formats.
func PauseVolumesOn(s *State, nodes ...*clusterpb.Node) (changes []*raftpb.Change) {
	if RecordsCopies(s) {
		return nil
	}
	paused := make(map[string]*raftpb.Change)
	for _, n := range nodes {
		perNode := objectsOf(s).perNodeVolumes(n)
		for _, name := range DataOn(s, n) {
			v, ok := s.Volume(name)
			if volume.Availability(v) != volume.Active || perNode[name] && len(VolumeCopies(s, name)) > 1 {
				continue
			}
			labels := v.GetSpec().GetLabels()
			if !ok {
				labels = volume.On(n, name).GetSpec().GetLabels()
			}
			paused[name] = UpdateVolume(&raftpb.UpdateVolume{Name: name, Version: v.GetVersion(), Labels: labels, Availability: volume.Pause})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(paused)) {
		changes = append(changes, paused[name])
	}
	return changes
}

// perNodeVolumes has an entry for each volume that a service would write to on n. The entry is true if every
// service that writes to the volume expects a separate copy on each node.
func (o *objects) perNodeVolumes(n *clusterpb.Node) map[string]bool {
	perNode := make(map[string]bool)
	for svc := range o.services.all() {
		for t := range spec.NextTasks(svc, o.tasks.with(taskByService, svc.GetId()), o.nodes.all()) {
			for _, name := range spec.WritableVolumes(t, n) {
				v, _ := o.Volume(name)
				soFar, seen := perNode[name]
				perNode[name] = (soFar || !seen) && !spec.FollowsVolume(svc, t, name, v)
			}
		}
	}
	return perNode
}

// recordLostCopies records the volume copies that a node reported before but no longer reports. The arguments are the
// old and the next version of the node. The next version is nil if the node is being removed. Call recordLostCopies
// before the node is changed in the state.
func (tx *tx) recordLostCopies(old, next *clusterpb.Node) {
	lost := slices.DeleteFunc(slices.Clone(old.GetVolumes()), func(nodeVolume *clusterpb.NodeVolume) bool {
		return !isLost(nodeVolume, volume.On(next, nodeVolume.GetSpec().GetName()))
	})
	if len(lost) == 0 || !tx.recordsCopies() {
		return
	}
	perNode, records := tx.perNodeVolumes(old), len(slices.Collect(tx.Volumes()))
	for _, nodeVolume := range lost {
		name := nodeVolume.GetSpec().GetName()
		v, err := tx.editVolume(name)
		_, mounted := perNode[name]
		expendable := nodeVolume.GetAnonymous() != nil || v.GetVersion() == 0 && records >= maxVolumeRecords
		if err != nil || expendable && !mounted {
			continue
		}
		copies, c := tx.volumeCopies(name), volume.CopyOn(old, name)
		c.Missing, c.Superseded = true, volume.Superseded(v, old.GetId()) || !volume.Allows(v.GetMove(), old.GetId())
		c.Fenced = supersededCopy(v, old.GetId()).GetFenced()
		tx.keepFenceReport(v, old, c)
		kept := slices.DeleteFunc(slices.Clone(v.GetCopies()), presentOn(old.GetId()))
		needed := slices.ContainsFunc(copies, presentOn(old.GetId())) && (!perNode[name] || len(copies) == 1)
		if nodeVolume.GetStandalone() && next != nil { // a node may remove its own volume, unless a service waits for it
			needed = needed && mounted && volume.On(next, name) == nil
		}
		// Also record a superseded copy on a removed node, so that the copy is recognized if the host rejoins.
		if needed || c.GetSuperseded() && next == nil {
			kept = append(kept, c)
		} else if len(kept) == len(v.GetCopies()) {
			continue
		}
		if v.GetVersion() == 0 {
			records++
		}
		v.Copies = limitMissing(kept)
		tx.putVolume(v)
	}
}

// isLost compares two successive reports of a volume on a node. A standalone volume that a container has created in
// place of the cluster's volume does not have that volume's data.
func isLost(old, next *clusterpb.NodeVolume) bool {
	return volume.HasData(old) && (!volume.HasData(next) || next.GetStandalone() && !old.GetStandalone())
}

// limitMissing drops the oldest missing copy if there are too many. Superseded copies are dropped first.
func limitMissing(copies []*clusterpb.VolumeCopy) []*clusterpb.VolumeCopy {
	missing := slices.DeleteFunc(slices.Clone(copies), func(c *clusterpb.VolumeCopy) bool { return !c.GetMissing() })
	if len(missing) <= maxMissingCopies {
		return copies
	}
	dropped := missing[max(0, slices.IndexFunc(missing, (*clusterpb.VolumeCopy).GetSuperseded))]
	return slices.DeleteFunc(copies, func(c *clusterpb.VolumeCopy) bool { return c == dropped })
}

// recordFoundCopies updates the records of the volume copies that a node reports now but did not report before. The
// arguments are the old and the next version of the node.
func (tx *tx) recordFoundCopies(old, next *clusterpb.Node) {
	for _, recorded := range slices.Collect(tx.Volumes()) {
		if len(recorded.GetCopies()) == 0 {
			continue
		}
		name := recorded.GetId()
		current, before := volume.On(next, name), volume.On(old, name)
		if !volume.HasData(current) || volume.HasData(before) && proto.Equal(before.GetCreatedAt(), current.GetCreatedAt()) {
			continue
		}
		v := proto.CloneOf(recorded)
		matches := func(c *clusterpb.VolumeCopy) bool { return volume.IsCopy(current, c) }
		superseded := slices.ContainsFunc(v.GetCopies(), matches) && !slices.ContainsFunc(volume.Missing(v), matches)
		v.Copies = slices.DeleteFunc(v.GetCopies(), func(c *clusterpb.VolumeCopy) bool {
			return c.GetMissing() && matches(c) || presentOn(next.GetId())(c)
		})
		if superseded {
			c := volume.CopyOn(next, name)
			c.Superseded = true
			c.Fenced = slices.ContainsFunc(recorded.GetCopies(), func(was *clusterpb.VolumeCopy) bool { return was.GetFenced() && matches(was) })
			v.Copies = append(v.GetCopies(), c)
		}
		if !proto.Equal(v, recorded) {
			tx.putVolume(v)
		}
	}
}

// ChooseVolumeCopy supersedes all copies of a volume except the one on a node. With an empty
// nodeID it supersedes every copy.
func ChooseVolumeCopy(name, nodeID string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_ChooseVolumeCopy{ChooseVolumeCopy: &raftpb.ChooseVolumeCopy{Name: name, NodeId: nodeID}}}
}

func (tx *tx) chooseVolumeCopy(choice *raftpb.ChooseVolumeCopy) error {
	name := choice.GetName()
	v, err := tx.editVolume(name)
	if err != nil {
		return err
	}
	if volume.Moving(v.GetMove()) {
		return reject(precondition, "volume %s is being moved", name)
	}
	if err := checkNotRestoring(v); err != nil {
		return err
	}
	if v.GetRestore().GetPhase() == volume.RestoreFailed { // the choice settles it
		v.Restore.Phase = volume.RestoreCanceled
	}
	n, _ := tx.nodes.get(choice.GetNodeId())
	if choice.GetNodeId() != "" && !volume.HasData(volume.On(n, name)) {
		return reject(conflict, "volume %s was changed meanwhile", name)
	}
	if supersededCopy(v, choice.GetNodeId()).GetRemoved() {
		return reject(precondition, "that copy of volume %s is being removed", name)
	}
	v.Copies = slices.Concat(v.GetCopies(), tx.writtenCopies(name, false), tx.writtenCopies(name, true))
	v.Copies = slices.DeleteFunc(v.GetCopies(), presentOn(choice.GetNodeId()))
	for _, c := range v.GetCopies() {
		c.Superseded = true
	}
	tx.recordChoice(v, n)
	tx.putVolume(v)
	return nil
}

// SoleVolumeHolder returns the node that a volume can be moved from, or nil if there is not
// exactly one. Before state format 3, every copy counts.
func SoleVolumeHolder(s *State, name string) *clusterpb.Node {
	return objectsOf(s).soleVolumeHolder(name)
}

func (o *objects) soleVolumeHolder(name string) *clusterpb.Node {
	v, _ := o.Volume(name)
	if copies := o.volumeCopies(name); o.recordsCopies() && len(copies) > 0 {
		if len(copies) > 1 || copies[0].GetMissing() {
			return nil
		}
		n, _ := o.nodes.get(copies[0].GetNodeId())
		return n
	}
	if holders := o.volumeHolders(name); len(holders) == 1 && !volume.Superseded(v, holders[0].GetId()) {
		return holders[0]
	}
	return nil
}
