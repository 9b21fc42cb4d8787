package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
)

// KindVolume is the kind of volume records, which hold the users' settings for a volume.
const KindVolume Kind = "volume"

func volumeKind() *kind[*clusterpb.Volume] {
	return &kind[*clusterpb.Volume]{
		name: KindVolume,
		key:  (*clusterpb.Volume).GetId,
		item: func(v *clusterpb.Volume) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Volume{Volume: v}}
		},
		object:    (*raftpb.SnapshotItem).GetVolume,
		returnsID: true,
		shiftTimes: func(old *clusterpb.Volume, by time.Duration) *clusterpb.Volume {
			v := proto.CloneOf(old)
			if m := v.GetMove(); m != nil {
				shiftBack(by, &m.StoppedAt)
			}
			for _, c := range v.GetCopies() {
				shiftBack(by, &c.LostAt)
			}
			return v
		},
	}
}

// Volume returns the record of the named volume.
func (o *objects) Volume(name string) (*clusterpb.Volume, bool) { return o.volumes.get(name) }

// Volumes yields all volume records, ordered by name.
func (o *objects) Volumes() iter.Seq[*clusterpb.Volume] { return o.volumes.all() }

// VolumeHolders returns the nodes that have a volume, starting with the node where a task used it last. During
// a move, only one of the two copies counts.
func VolumeHolders(s *State, name string) []*clusterpb.Node { return objectsOf(s).volumeHolders(name) }

func (o *objects) volumeHolders(name string) (holders []*clusterpb.Node) {
	v, _ := o.Volume(name)
	for n := range o.nodes.all() {
		if volume.On(n, name) != nil && volume.Allows(v.GetMove(), n.GetId()) {
			holders = append(holders, n)
		}
	}
	usedByTask := func(n *clusterpb.Node) time.Time {
		if on := volume.On(n, name); !on.GetStandalone() {
			return on.GetUsedAt().AsTime()
		}
		return volume.NeverWritten()
	}
	slices.SortStableFunc(holders, func(a, b *clusterpb.Node) int { return usedByTask(b).Compare(usedByTask(a)) })
	return holders
}

// VolumeTasks returns the assigned, unfinished tasks, keyed by the names of their volumes. It scans
// all tasks.
func VolumeTasks(s *State) map[string][]*clusterpb.Task { return objectsOf(s).volumeTasks() }

func (o *objects) volumeTasks() map[string][]*clusterpb.Task {
	tasks := make(map[string][]*clusterpb.Task)
	for t := range o.tasks.all() {
		if n, ok := o.nodes.get(t.GetNodeId()); ok && !lifecycle.Ended(t.GetStatus().GetState()) {
			for _, name := range spec.VolumesOf(t, n) {
				tasks[name] = append(tasks[name], t)
			}
		}
	}
	return tasks
}

// VolumeUsers returns the sorted names of the services that use each volume. A service uses a
// volume if an unfinished task mounts it or the next task of a slot would mount it.
func (o *objects) VolumeUsers() map[string][]string {
	users := make(map[string][]string)
	note := func(t *clusterpb.Task) {
		n, _ := o.nodes.get(cmp.Or(t.GetNodeId(), t.GetSlotNodeId()))
		for _, name := range append(spec.VolumesOf(t, n), anonymousVolumesOf(t, n)...) {
			if at, found := slices.BinarySearch(users[name], t.GetServiceName()); !found {
				users[name] = slices.Insert(users[name], at, t.GetServiceName())
			}
		}
	}
	for t := range o.tasks.all() {
		if !lifecycle.Ended(t.GetStatus().GetState()) {
			note(t)
		}
	}
	for svc := range o.services.all() {
		for t := range spec.NextTasks(svc, o.tasks.with(taskByService, svc.GetId()), o.nodes.all()) {
			note(t)
		}
	}
	return users
}

// anonymousVolumesOf returns the names that a node has given to the anonymous volumes that a task has written to.
func anonymousVolumesOf(t *clusterpb.Task, n *clusterpb.Node) (names []string) {
	for _, v := range n.GetVolumes() {
		if origin := v.GetAnonymous(); origin != nil && pod.TaskID(origin.GetContainerId()) == t.GetId() {
			names = append(names, v.GetSpec().GetName())
		}
	}
	return names
}

// CreateVolume records a volume's spec and access policy. Nodes create the volume from the spec. The policy may be nil.
func CreateVolume(s *clusterpb.VolumeSpec, p *clusterpb.VolumePolicy) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CreateVolume{CreateVolume: &raftpb.CreateVolume{Spec: s, Policy: p}}}
}

// UpdateVolume replaces the labels and the availability of a volume, and optionally its scope.
func UpdateVolume(u *raftpb.UpdateVolume) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_UpdateVolume{UpdateVolume: u}}
}

// StartVolumeMove starts moving volumes. Only the source node may have or use these volumes.
func StartVolumeMove(names []string, m *clusterpb.VolumeMove) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_StartVolumeMove{StartVolumeMove: &raftpb.StartVolumeMove{Names: names, Move: m}}}
}

// AdvanceVolumeMove advances a move to a later phase, provided that the stored move is still in the same phase as m.
// The "reason" argument explains a failure.
func AdvanceVolumeMove(m *clusterpb.VolumeMove, to clusterpb.VolumeMove_Phase, reason string) *raftpb.Change {
	a := &raftpb.AdvanceVolumeMove{Id: m.GetId(), From: m.GetPhase(), To: to, Err: reason}
	return &raftpb.Change{Kind: &raftpb.Change_AdvanceVolumeMove{AdvanceVolumeMove: a}}
}

// RemoveVolume makes nodes remove an unused volume.
func RemoveVolume(name string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RemoveVolume{RemoveVolume: &raftpb.RemoveVolume{Name: name}}}
}

func (tx *tx) createVolume(c *raftpb.CreateVolume) error {
	name := c.GetSpec().GetName()
	if name == "" {
		return reject(invalid, "a volume needs a name")
	}
	if old, ok := tx.Volume(name); ok && old.GetRemoved() {
		return reject(precondition, "volume %s is being removed: a node that is down may still have it", name)
	}
	if tx.isKnown(name) {
		return rejectName("volume", name, "")
	}
	ids := make(map[string]string)
	for _, key := range slices.Sorted(maps.Keys(c.GetPolicy().GetSecrets())) {
		secret := c.GetPolicy().GetSecrets()[key]
		f, ok := tx.FileByName(file.Secret, secret)
		if !ok {
			return reject(notFound, "volume %s: there is no secret %q", name, secret)
		}
		if f.GetSpec().GetDriver() != "" {
			return reject(invalid, "volume %s: secret %s has a driver, which answers for tasks only: use a secret that the cluster keeps", name, secret)
		}
		ids[key] = f.GetId()
	}
	tx.putVolume(&clusterpb.Volume{
		Id: name, CreatedAt: timestamppb.New(tx.now), Spec: c.GetSpec(), Policy: c.GetPolicy(), SecretIds: ids, DockerForm: c.GetDockerForm(),
	})
	return nil
}

func (tx *tx) putVolume(v *clusterpb.Volume) {
	v.Version, v.UpdatedAt = tx.index, timestamppb.New(tx.now)
	set(tx, &tx.volumes, v)
}

// editVolume returns a mutable copy of a volume's record. It creates a record for a volume that exists only on nodes.
// For an external volume, the new record omits the reported mount options, because records are sent to all nodes.
func (tx *tx) editVolume(name string) (*clusterpb.Volume, error) {
	if v, ok := tx.Volume(name); ok {
		if v.GetRemoved() {
			return nil, reject(precondition, "volume %s is being removed", name)
		}
		return proto.CloneOf(v), nil
	}
	holders := tx.volumeHolders(name)
	if len(holders) == 0 {
		return nil, reject(notFound, "no volume %q", name)
	}
	nodeVolume := proto.CloneOf(volume.On(holders[0], name))
	if volume.IsExternal(nodeVolume.GetSpec()) {
		nodeVolume.Spec.Options = nil
	}
	disagrees := func(n *clusterpb.Node) bool {
		return standbyOf(volume.On(n, name).GetSpec()) != standbyOf(nodeVolume.GetSpec())
	}
	if feature.VolumeProtection.In(tx.cluster.one()) && slices.ContainsFunc(holders, disagrees) { // see mergeSettings
		delete(nodeVolume.GetSpec().GetLabels(), policy.StandbyLabel)
	}
	return &clusterpb.Volume{Id: name, CreatedAt: nodeVolume.GetCreatedAt(), Spec: nodeVolume.GetSpec()}, nil
}

func (tx *tx) updateVolume(u *raftpb.UpdateVolume) error {
	v, err := tx.editVolume(u.GetName())
	if err != nil {
		return err
	}
	if v.GetVersion() != u.GetVersion() {
		return reject(conflict, "volume %s was changed meanwhile", u.GetName())
	}
	v.Policy = cmp.Or(v.GetPolicy(), new(clusterpb.VolumePolicy))
	v.Spec.Labels, v.Policy.Availability = u.GetLabels(), u.GetAvailability()
	if u.Scope != nil {
		v.Policy.Scope = u.GetScope()
	}
	if u.GetRelease() {
		tx.setRestrictedWriters(u.GetName(), nil)
	}
	tx.putVolume(v)
	return nil
}

// SetVolumeStatus replaces a field of a volume's record that the managers maintain.
func SetVolumeStatus(s *raftpb.SetVolumeStatus) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetVolumeStatus{SetVolumeStatus: s}}
}

func (tx *tx) setVolumeStatus(s *raftpb.SetVolumeStatus) error {
	v, err := tx.editVolume(s.GetName())
	if err != nil {
		return err
	}
	if s.Version != nil && v.GetVersion() != s.GetVersion() {
		return reject(conflict, "volume %s was changed meanwhile", s.GetName())
	}
	switch s.GetStatus().(type) {
	case *raftpb.SetVolumeStatus_AwaitedNode:
		v.AwaitedNodes = append(v.AwaitedNodes, s.GetAwaitedNode())
	case *raftpb.SetVolumeStatus_LeaseExtension:
		v.LeaseExtension = 0
		if s.GetLeaseExtension() {
			v.LeaseExtension = tx.index
		}
	default:
		old := v.GetStandby()
		if v.Standby = s.GetStandby(); proto.Size(v.GetStandby()) == 0 {
			v.Standby = nil
		}
		v.LeaseVersion = lease.NextVersion(v, old, tx.index)
	}
	tx.putVolume(v)
	return nil
}

func (tx *tx) startVolumeMove(s *raftpb.StartVolumeMove) error {
	if s.GetMove().GetId() == "" || s.GetMove().GetSource() == s.GetMove().GetTarget() && !movekind.RulesOf(s.GetMove()).Failover {
		return reject(invalid, "a move needs an id and two nodes")
	}
	m, tasks := shallow(s.GetMove()), tx.volumeTasks()
	m.Phase, m.StartedAt = volume.Copying, timestamppb.New(tx.now)
	if movekind.RulesOf(m).Failover {
		return tx.startFailover(s.GetNames(), m)
	}
	for _, name := range s.GetNames() {
		v, err := tx.editVolume(name)
		if err != nil {
			return err
		}
		if err := checkNotRestoring(v); err != nil {
			return err
		}
		if source := tx.soleVolumeHolder(name); volume.Moving(v.GetMove()) || source == nil || source.GetId() != m.GetSource() {
			return reject(conflict, "volume %s was changed meanwhile", name)
		}
		for _, t := range tasks[name] {
			if t.GetNodeId() != m.GetSource() {
				return reject(precondition, "service %s is making a volume %s on another node", t.GetServiceName(), name)
			}
		}
		tx.setMove(v, m)
		tx.putVolume(v)
	}
	return nil
}

func (tx *tx) advanceVolumeMove(a *raftpb.AdvanceVolumeMove) error {
	for _, old := range slices.Collect(tx.Volumes()) {
		if old.GetMove() == nil || old.GetMove().GetId() != a.GetId() {
			continue
		}
		if old.GetMove().GetPhase() != a.GetFrom() {
			return reject(conflict, "the move of volume %s has gone on meanwhile", old.GetId())
		}
		if err := tx.enterMovePhase(old, a); err != nil {
			return err
		}
	}
	return nil
}

func (tx *tx) enterMovePhase(old *clusterpb.Volume, a *raftpb.AdvanceVolumeMove) error {
	v := proto.CloneOf(old)
	m := v.GetMove()
	m.Phase, m.Err, m.Synced = a.GetTo(), a.GetErr(), m.GetSynced() || a.GetSynced()
	tx.recordMove(v)
	switch {
	case a.GetTo() == volume.Cleaning, a.GetTo() == volume.Done && movekind.RulesOf(m).Planned():
		tx.moveBackupSeries(v)
	case a.GetTo() == volume.Stopping:
		m.StoppedAt = timestamppb.New(tx.now)
	case a.GetTo() == volume.Switching && movekind.RulesOf(m).Automatic:
		m.FencedAt = timestamppb.New(tx.now)
	}
	tx.putVolume(v)
	switch {
	case a.GetTo() == volume.Done && movekind.RulesOf(m).Failover:
		return tx.finishFailover(v.GetId(), m.GetTarget())
	case a.GetTo() == volume.Failed:
		return tx.undoDrain(old.GetMove())
	}
	return nil
}

// isKnown reports whether a volume has a record or exists on a node.
func (tx *tx) isKnown(name string) bool {
	_, ok := tx.Volume(name)
	return ok || tx.existsOnAnyNode(name)
}

func (tx *tx) existsOnAnyNode(name string) bool {
	for n := range tx.nodes.all() {
		if volume.On(n, name) != nil {
			return true
		}
	}
	return false
}

// removeVolume marks an unused volume for removal by the nodes.
func (tx *tx) removeVolume(r *raftpb.RemoveVolume) error {
	name := r.GetName()
	if !tx.isKnown(name) {
		return reject(notFound, "no volume %q", name)
	}
	if users := tx.VolumeUsers()[name]; len(users) > 0 {
		return reject(precondition, "volume %s is in use by %s", name, formatServiceNames(users))
	}
	return tx.markRemoved(name)
}

// markRemoved makes the nodes delete a volume, unless it is being moved.
func (tx *tx) markRemoved(name string) error {
	now := timestamppb.New(tx.now)
	old, ok := tx.Volume(name)
	if !ok {
		old = &clusterpb.Volume{Id: name, CreatedAt: now, Spec: &clusterpb.VolumeSpec{Name: name}}
	}
	if volume.Transferring(old.GetMove()) {
		return reject(precondition, "volume %s is being moved", name)
	}
	if old.GetRestore().GetPhase() == volume.RestoreInstalling {
		return reject(precondition, "volume %s is being restored", name)
	}
	v := shallow(old)
	v.Removed, v.Move, v.SecretIds, v.Copies, v.Standby, v.Restore = true, nil, nil, nil, nil, nil
	tx.putVolume(v)
	tx.pruneVolumeRecords()
	return nil
}

// pruneVolumeRecords deletes the records of removed volumes that no longer exist on any node.
func (tx *tx) pruneVolumeRecords() {
	for _, v := range slices.Collect(tx.Volumes()) {
		if v.GetRemoved() && !tx.existsOnAnyNode(v.GetSpec().GetName()) {
			remove(tx, &tx.volumes, v)
			if next := v.GetSuccessor(); next != nil {
				tx.putVolume(&clusterpb.Volume{Id: v.GetId(), CreatedAt: timestamppb.New(tx.now), Spec: next.GetSpec(), Policy: next.GetPolicy()})
			}
		}
	}
}

// volumesAdmit reports whether a task may use its volumes on a node. The check is needed because a volume's move, drain
// or removal may have started after the scheduler chose the node.
func (tx *tx) volumesAdmit(t *clusterpb.Task, n *clusterpb.Node) bool {
	return !slices.ContainsFunc(spec.VolumesOf(t, n), func(name string) bool {
		v, _ := tx.Volume(name)
		return volume.Unavailable(v) != "" || !volume.Allows(v.GetMove(), n.GetId())
	})
}

// CancelVolumeOrders cancels the pending moves and removals of the volumes that [VolumeOrders] lists.
func CancelVolumeOrders() *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CancelVolumeOrders{CancelVolumeOrders: &raftpb.CancelVolumeOrders{}}}
}

// VolumeOrders returns the sorted names of the volumes that are being moved or removed, or that a
// stack is about to remove.
func VolumeOrders(s *State) (names []string) {
	for v := range s.Volumes() {
		if v.GetRemoved() || volume.Moving(v.GetMove()) {
			names = append(names, v.GetId())
		}
	}
	for st := range RetiringStacks(s) {
		for _, ref := range st.GetRetired() {
			if isVolume(ref) {
				names = append(names, ref.GetName())
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func isVolume(ref *clusterpb.ObjectRef) bool { return ref.GetKind() == stack.Volume }

// cancelVolumeOrders cancels pending moves and removals, so that node reports alone determine where
// each volume is.
func (tx *tx) cancelVolumeOrders() {
	for _, old := range slices.Collect(tx.Volumes()) {
		switch {
		case old.GetRemoved():
			remove(tx, &tx.volumes, old)
		case volume.Restoring(old):
			tx.revertRestore(old)
		case volume.Moving(old.GetMove()):
			v := proto.CloneOf(old)
			v.Move.Phase, v.Move.Err = volume.Failed, "the cluster was recovered"
			tx.putVolume(v)
		}
	}
	for _, old := range slices.Collect(tx.stacks.with(stackRetiring, "")) {
		if slices.ContainsFunc(old.GetRetired(), isVolume) {
			s := shallow(old)
			s.Version, s.Retired = tx.index, slices.DeleteFunc(slices.Clone(old.GetRetired()), isVolume)
			set(tx, &tx.stacks, s)
			tx.sweepStack(s.GetId()) // removes its record if only volumes were left
		}
	}
}
