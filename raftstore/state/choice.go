package state

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/choice"
	"github.com/muster/muster/internal/volume/movekind"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// Every node receives every volume's record, so its history is limited.
const (
	maxChoiceHistory = 16
	maxChoiceBytes   = 8 << 10
)

// recordChoice records that the copy on n, or none if n is nil, has superseded the others.
func (tx *tx) recordChoice(v *clusterpb.Volume, n *clusterpb.Node) {
	if !feature.CopyChoices.In(tx.cluster.one()) {
		return
	}
	made := &clusterpb.CopyChoice{
		ClusterId: tx.cluster.one().GetId(), Version: tx.index, At: timestamppb.New(tx.now),
		PerNode: tx.perNodeVolumes(n)[v.GetId()],
	}
	if n != nil {
		made.Kept = volume.CopyOn(n, v.GetId())
	}
	earlier := append([]*clusterpb.VolumeCopy{v.GetChoice().GetKept()}, v.GetChoice().GetSuperseded()...)
	for _, c := range slices.Concat(v.GetCopies(), earlier) {
		isNew := c != nil && !choice.Same(c, made.GetKept()) && choice.Superseded(made, c) == nil
		if isNew && len(made.GetSuperseded()) < maxChoiceHistory {
			made.Superseded = append(made.Superseded, proto.CloneOf(c))
		}
	}
	v.Choice, v.AwaitedNodes = made, nil
}

// recordEarlierChoices records the choices from before state format 6. They get the lowest version, because the state
// may be from a backup that precedes the choices on the nodes.
func (tx *tx) recordEarlierChoices() {
	for _, old := range slices.Collect(tx.Volumes()) {
		if len(old.GetCopies()) == 0 || len(volume.Missing(old)) > 0 {
			continue
		}
		v := proto.CloneOf(old)
		tx.recordChoice(v, tx.soleVolumeHolder(v.GetId()))
		v.Choice.Version, v.Choice.At = 1, cmp.Or(v.GetChoice().GetKept().GetCreatedAt(), v.GetUpdatedAt())
		v.Choice.Failover = slices.ContainsFunc(v.GetCopies(), (*clusterpb.VolumeCopy).GetFenced)
		tx.putVolume(v)
	}
}

// setMove replaces a volume's move, and keeps the record of the failovers that have given up writes.
func (tx *tx) setMove(v *clusterpb.Volume, m *clusterpb.VolumeMove) {
	if feature.CopyChoices.In(tx.cluster.one()) {
		earlier := slices.DeleteFunc(choice.Failovers(v), (*clusterpb.VolumeMove).GetSynced)
		v.EarlierFailovers = earlier[max(0, len(earlier)-maxChoiceHistory):]
	}
	v.Move = m
}

// recordFailover completes the choice that a volume's move has just made.
func recordFailover(v *clusterpb.Volume) {
	if v.GetChoice() == nil {
		return
	}
	v.Choice.Failover = true
	for _, c := range v.GetChoice().GetSuperseded() {
		c.Fenced = c.GetFenced() || c.GetNodeId() == v.GetMove().GetSource()
	}
	for _, m := range v.GetEarlierFailovers() {
		if m.GetSource() == v.GetMove().GetTarget() {
			m.RetiredBy = cmp.Or(m.GetRetiredBy(), v.GetMove().GetId())
		}
	}
}

// completeEmptyChoices makes the first copy after "volume choose --empty" the kept one. Otherwise a recovery would
// start empty again. The version stays, because no user has chosen that copy over those of later choices.
func (tx *tx) completeEmptyChoices(n *clusterpb.Node) {
	for _, reported := range n.GetVolumes() {
		old, _ := tx.Volume(reported.GetSpec().GetName())
		isEmpty := old.GetChoice() != nil && old.GetChoice().GetKept() == nil
		if isEmpty && slices.ContainsFunc(tx.clusterCopies(old.GetId()), presentOn(n.GetId())) {
			v := proto.CloneOf(old)
			v.Choice.Kept, v.Choice.At = volume.CopyOn(n, v.GetId()), timestamppb.New(tx.now)
			tx.putVolume(v)
		}
	}
}

// recordMove makes a volume's choice follow the kept copy to the target of a completed move.
func (tx *tx) recordMove(v *clusterpb.Volume) {
	target, isMember := tx.nodes.get(v.GetMove().GetTarget())
	hasMoved := v.GetMove().GetPhase() == volume.Done && !movekind.RulesOf(v.GetMove()).Failover
	if hasMoved && isMember && v.GetChoice() != nil {
		tx.recordChoice(v, target)
	}
}

// recoverChoices takes the choices that a recovery has lost from a node's report. The arguments are the old and the
// next version of the node.
func (tx *tx) recoverChoices(old, next *clusterpb.Node) {
	if tx.cluster.one().GetRecovery() == nil {
		return
	}
	for _, reported := range next.GetVolumes() {
		name := reported.GetSpec().GetName()
		recorded, _ := tx.Volume(name)
		if reported.GetChoice() == nil && recorded.GetChoice() == nil && len(recorded.GetAwaitedNodes()) == 0 {
			continue
		}
		v, err := tx.editVolume(name)
		if err != nil {
			continue
		}
		before := proto.CloneOf(v)
		v.AwaitedNodes = slices.DeleteFunc(v.GetAwaitedNodes(), func(id string) bool { return id == next.GetId() })
		isNew := choice.IsLater(reported.GetChoice(), volume.On(old, name).GetChoice())
		switch {
		case isNew && tx.mayRecoverChoice(v, reported.GetChoice(), next):
			v.Choice = reported.GetChoice()
			tx.applyChoice(v)
		case !volume.Superseded(v, next.GetId()) && choice.Superseded(v.GetChoice(), volume.CopyOn(next, name)) != nil:
			tx.applyChoice(v) // the recovered state had no record of this copy
		}
		if !proto.Equal(v, before) {
			tx.putVolume(v)
		}
	}
}

// mayRecoverChoice reports whether a reported choice is from the log entries that a recovery has lost. It must not
// supersede another node's copy that may have been in use since: only a user gives up those writes.
func (tx *tx) mayRecoverChoice(v *clusterpb.Volume, made *clusterpb.CopyChoice, reporter *clusterpb.Node) bool {
	recovery := tx.cluster.one().GetRecovery()
	isLost := choice.IsLater(made, v.GetChoice()) && made.GetVersion() < recovery.GetEpoch()
	isValid := made.GetClusterId() == tx.cluster.one().GetId() && proto.Size(made) <= maxChoiceBytes
	displaces := func(c *clusterpb.VolumeCopy) bool {
		return c.GetNodeId() != reporter.GetId() && choice.Superseded(made, c) != nil && tx.usedSinceRecovery(v, c)
	}
	return isLost && isValid && !slices.ContainsFunc(tx.volumeCopies(v.GetId()), displaces)
}

// usedSinceRecovery reports whether a copy may have served after the recovery's wait for reports.
func (tx *tx) usedSinceRecovery(v *clusterpb.Volume, c *clusterpb.VolumeCopy) bool {
	n, _ := tx.nodes.get(c.GetNodeId())
	recovered, since := tx.cluster.one().GetRecovery().GetAt().AsTime(), n.GetStatus().GetSince().AsTime()
	if c.GetMissing() || tx.now.Sub(recovered) <= choice.ReportWait {
		return false
	}
	for t := range tx.tasks.with(taskByNode, n.GetId()) {
		hasStarted := pod.MainStatus(t.GetStatus()).GetStartedAt().AsTime().After(recovered)
		if hasStarted && slices.Contains(spec.WritableVolumes(t, n), v.GetId()) {
			return true
		}
	}
	if lifecycle.Connected(n) {
		return tx.now.Sub(since) > choice.ReportWait
	}
	return since.Sub(recovered) > choice.ReportWait
}

// applyChoice makes the records of a volume's copies match its choice. If no copy remains, the kept one is missing, so
// that no task starts with an empty volume.
func (tx *tx) applyChoice(v *clusterpb.Volume) {
	made, kept := v.GetChoice(), v.GetChoice().GetKept()
	copies := slices.DeleteFunc(v.GetCopies(), func(c *clusterpb.VolumeCopy) bool { return choice.Same(c, kept) })
	for n := range tx.nodes.all() {
		if volume.HasData(volume.On(n, v.GetId())) && !slices.ContainsFunc(copies, presentOn(n.GetId())) {
			copies = append(copies, volume.CopyOn(n, v.GetId()))
		}
	}
	for _, c := range copies {
		if entry := choice.Superseded(made, c); entry != nil {
			c.Superseded, c.Fenced = true, entry.GetFenced()
		}
	}
	isCurrent := func(c *clusterpb.VolumeCopy) bool { return !c.GetSuperseded() && !c.GetMissing() }
	isKeptOrLater := func(c *clusterpb.VolumeCopy) bool {
		return isCurrent(c) && !c.GetCreatedAt().AsTime().Before(kept.GetCreatedAt().AsTime())
	}
	if kept != nil && !slices.ContainsFunc(copies, isKeptOrLater) {
		copies = append(copies, &clusterpb.VolumeCopy{
			NodeId: kept.GetNodeId(), Hostname: kept.GetHostname(), CreatedAt: kept.GetCreatedAt(), UsedAt: kept.GetUsedAt(),
			Missing: true,
		})
	}
	v.Copies = limitMissing(slices.DeleteFunc(copies, isCurrent))
}
