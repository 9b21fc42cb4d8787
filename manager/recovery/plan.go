package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Case holds all inputs of a plan other than the state.
type Case struct {
	// Self is the ID of the recovering manager. Addr is the HOST:PORT of its control port, and
	// DataAddr the IP address of its tunnel endpoint.
	Self, Addr, DataAddr string
	// Own is that manager's log position, and Members lists the members of its raft group. Both are
	// nil in a restore.
	Own     *recoverypb.ProbeResponse
	Members []raftstore.Member
	// Availability and Isolated are as in [recoverypb.RestoreOptions].
	Availability clusterpb.NodeSpec_Availability
	Isolated     bool
	// Rehearsal makes an isolated copy restore its data and run its services. The plan fills in its source.
	Rehearsal *clusterpb.Rehearsal
	// RemoveUnreachable, Origin and OriginKey are as in [recoverypb.RestoreOptions].
	RemoveUnreachable bool
	Origin            *clusterpb.BackupSpec
	OriginKey         []byte
	// StartEmpty is as in [recoverypb.RestoreOptions].
	StartEmpty bool
	// Volumes are the volumes on a restoring host's disk. The state may still list these volumes under the host's
	// previous node ID.
	Volumes []*clusterpb.NodeVolume
	// Standbys has the last round of each standby on that disk, by volume name.
	Standbys map[string]*clusterpb.StandbyRound

	// Found is the result of a [Survey]. An isolated restore runs no survey.
	Found []Finding
	Now   time.Time
}

// Plan describes the actions of a recovery.
type Plan struct {
	// Epoch is the log index at which Changes are applied.
	Epoch   uint64
	Changes []*raftpb.Change
	// Preview does not include the lost events. They can be fetched from the manager named in Longest.
	Preview *recoverypb.Preview
	// Longest is the manager with the longest log, if that log is longer than the log that the recovery keeps.
	Longest *clusterpb.FormerNode
	// Kept is the index of the last log entry that is kept.
	Kept uint64
}

// Decide plans the recovery of a state. It is pure. It returns FailedPrecondition if the state
// cannot be recovered, even by force.
func Decide(st *state.State, c Case) (*Plan, error) {
	if _, known := st.Node(c.Self); c.Own != nil && !known {
		return nil, fmt.Errorf("this manager has not received the cluster's state, or was removed from it: recover another one, or restore a backup: %w",
			errdefs.ErrFailedPrecondition)
	}
	if st.Index > maxIndex {
		return nil, fmt.Errorf("the state has log index %d, which is implausibly high: %w", st.Index, errdefs.ErrFailedPrecondition)
	}
	p := &planner{Case: c, state: st}
	if err := p.checkSpareHost(); err != nil {
		return nil, err
	}
	p.removals, p.unconfirmed = removalsOf(st, c)
	p.Kept = max(st.Index, c.Own.GetIndex())
	p.Epoch = epochAfter(p.Kept, c.Found, c.Now)
	p.Preview = &recoverypb.Preview{
		ClusterId: st.Cluster().GetId(), LastWrite: timestamppb.New(st.Time), Volumes: state.VolumeOrders(st),
		RaisesFormat: !feature.Recovery.In(st.Cluster()), UnknownTasks: unknownTasks(st, c.Found),
	}
	p.add(state.PauseVolumesOn(st, p.nodesWhere(func(nodeID string) bool { return p.removals[nodeID] != "" && p.runsTasks() })...)...)
	pending := p.planNodes()
	p.assess()
	p.add(
		state.RaiseFormat(uint32(p.format()), []string{c.Self}),
		state.CancelVolumeOrders(),
		state.SetRecovery(p.record(pending)),
	)
	for _, t := range st.Secrets().GetJoinTokens() { // the lost log entries may have used or revoked it
		p.add(state.DeleteJoinToken(t.GetId()))
	}
	p.planChoices()
	p.planData()
	p.warnOfVolumes()
	// Remove the backup schedule from an isolated copy, because the schedule's retention policy would delete the
	// backups of the original cluster.
	if c.Isolated && st.Cluster().GetBackups() != nil {
		p.add(state.PutBackupSpec(nil))
	}
	p.planReceivers()
	if c.Rehearsal != nil || c.Isolated && feature.CertificateOrders.In(st.Cluster()) {
		p.add(stopOrders(st.Cluster()))
		for host := range st.Secrets().GetPublishedHosts() { // otherwise the copy would remove their records
			p.add(state.SetPublishedHost(&raftpb.SetPublishedHost{Host: host, Delete: true}))
		}
	}
	return &p.Plan, nil
}

// record describes this recovery. A rehearsal that recovers its quorum keeps its start time, which identifies its volumes.
func (p *planner) record(pending []*clusterpb.FormerNode) *clusterpb.Recovery {
	c := p.state.Cluster()
	r := &clusterpb.Recovery{Epoch: p.Epoch, At: timestamppb.New(p.Now), Pending: pending, Earlier: earlierRecoveries(c), Rehearsal: p.rehearsal()}
	if p.Own != nil && r.GetRehearsal() != nil {
		r.At, r.Earlier = c.GetRecovery().GetAt(), c.GetRecovery().GetEarlier()
	}
	return r
}

// earlierRecoveries returns the times of a cluster's recoveries, if its state format can store them.
func earlierRecoveries(c *clusterpb.Cluster) []*timestamppb.Timestamp {
	if r := c.GetRecovery(); r.GetAt() != nil && feature.BackupSurveys.In(c) {
		return append(slices.Clone(r.GetEarlier()), r.GetAt())
	}
	return nil
}

// Changes adapts [Decide] for [raftstore.Recovery].
func (c Case) Changes(st *state.State) (epoch uint64, changes []*raftpb.Change, err error) {
	p, err := Decide(st, c)
	if err != nil {
		return 0, nil, err
	}
	return p.Epoch, p.Changes, nil
}

type planner struct {
	Case
	Plan

	state *state.State
	// removals maps a node ID to the reason for its removal. unconfirmed holds the removal reports that were not accepted:
	// it maps a node ID to the node that reported the removal.
	removals, unconfirmed map[string]string
	// restored names the volumes that are restored from their backups.
	restored []string
	// choices has the choices that the nodes have stored and the state lacks, by volume.
	choices map[string]*clusterpb.CopyChoice
}

func (p *planner) add(changes ...*raftpb.Change) { p.Plan.Changes = append(p.Plan.Changes, changes...) }

const (
	// maxIndex leaves room for all future epochs and entries.
	maxIndex = 1 << 62
	// indexMargin is a margin for log entries beyond the highest index that any node reports.
	indexMargin = 1_000_000
	// maxIndexLead limits how far a reported index may be ahead of the clock, when the index is interpreted as a
	// timestamp.
	maxIndexLead = 365 * 24 * time.Hour
)

// epochAfter returns a log index that is higher than any index ever used. It starts from the current time in
// microseconds, which exceeds every index, including the indexes on nodes that do not respond. The indexes that nodes
// report are also considered, in case the clock was ahead at an earlier recovery.
func epochAfter(kept uint64, found []Finding, now time.Time) uint64 {
	micros := func(t time.Time) uint64 { return uint64(max(t.UnixMicro(), 0)) }
	highest := kept
	for _, f := range found {
		if reported := max(f.Answer.GetIndex(), f.Answer.GetEpoch()); reported < micros(now.Add(maxIndexLead)) {
			highest = max(highest, reported)
		}
	}
	return max(micros(now), highest+indexMargin)
}

// removalsOf returns the reason for each node's removal, by ID. Some nodes may be unknown to the state. The unconfirmed
// result is as in [recoverypb.NodeReport].
func removalsOf(st *state.State, c Case) (removals, unconfirmed map[string]string) {
	removals, unconfirmed = reportedRemovals(st, c)
	for nodeID, witness := range removals {
		removals[nodeID] = witness + " reports this node as removed"
	}
	for _, f := range c.Found {
		// Skip nodes that are not in the state: their addresses come only from another node's unverified report.
		if _, known := st.Node(f.Node.GetId()); known && replaces(st, c, f) {
			removals[f.Node.GetId()] = "this host has its address"
			delete(unconfirmed, f.Node.GetId())
		} else if c.RemoveUnreachable && f.Answer == nil && !errdefs.IsPermissionDenied(f.Err) && !call.IsUnknownMethod(f.Err) {
			removals[f.Node.GetId()] = "it is unreachable"
			delete(unconfirmed, f.Node.GetId())
		}
	}
	if c.Isolated {
		for n := range st.Nodes() {
			removals[n.GetId()] = "the copy is isolated"
		}
	}
	return removals, unconfirmed
}

// replaces reports whether the recovering host has taken the place of a node.
func replaces(st *state.State, c Case, f Finding) bool {
	n, _ := st.Node(f.Node.GetId())
	return f.Answer == nil && (f.Node.GetAddr() == c.Addr || n.GetDescription().GetDataAddr() == c.DataAddr)
}

func nameOf(n *clusterpb.FormerNode) string { return cmp.Or(n.GetHostname(), n.GetId()) }

// explain returns why a node did not respond. A locked manager keeps its port closed, and unlocking
// it may make the recovery unnecessary.
func (p *planner) explain(f Finding) string {
	reason := text.Clean(f.Err.Error(), maxErr)
	closed := strings.HasSuffix(reason, syscall.ECONNREFUSED.Error()) // gRPC provides only the text
	if closed && f.Node.GetManager() && p.state.Cluster().GetSpec().GetAutolock() {
		reason += `; if it is locked, run "muster swarm unlock" there first`
	}
	return reason
}

// planNodes makes Self the only manager, and returns the nodes that have to be notified.
func (p *planner) planNodes() (pending []*clusterpb.FormerNode) {
	p.add(p.self())
	findings := p.findings()
	for _, f := range findings {
		node := proto.CloneOf(f.Node)
		node.Manager = node.GetManager() || hasLog(f.Answer)
		n, known := p.state.Node(node.GetId())
		report := &recoverypb.NodeReport{Node: node, Removal: p.removals[node.GetId()], Doubt: p.unconfirmed[node.GetId()], Ahead: f.Answer.GetIndex() > p.Kept}
		if f.Err != nil {
			report.Err = p.explain(f)
		}
		switch {
		case report.GetRemoval() != "":
		case !known:
			report.Added = true
			p.add(newWorker(node.GetId()))
		case report.GetDoubt() != "" && (n.GetRole() == role.Manager || role.Desired(n) == role.Manager):
			// The node may have been removed. Do not promote it again, because a manager receives every
			// secret.
			p.add(demote(n, role.Worker)...)
		case n.GetRole() == role.Manager:
			p.add(demote(n, role.Desired(n))...)
		}
		// A manager is notified even if it is removed, so that it stops.
		if !p.Isolated && node.GetAddr() != "" && !replaces(p.state, p.Case, f) && (report.GetRemoval() == "" || node.GetManager()) {
			pending = append(pending, node)
		}
		p.Preview.Nodes = append(p.Preview.Nodes, report)
	}
	for _, nodeID := range slices.Sorted(maps.Keys(p.removals)) {
		// Add an unknown node first, because only a node in the state can be revoked.
		if _, known := p.state.Node(nodeID); !known {
			p.add(newWorker(nodeID))
		}
		p.add(state.ForgetNode(p.state, nodeID, p.Now))
	}
	slices.SortStableFunc(p.Preview.GetNodes(), func(a, b *recoverypb.NodeReport) int {
		return cmp.Or(trueFirst(a.GetNode().GetManager(), b.GetNode().GetManager()), cmp.Compare(nameOf(a.GetNode()), nameOf(b.GetNode())))
	})
	return pending
}

// nodesWhere returns the nodes of the state whose IDs match.
func (p *planner) nodesWhere(matches func(nodeID string) bool) []*clusterpb.Node {
	return slices.DeleteFunc(slices.Collect(p.state.Nodes()), func(n *clusterpb.Node) bool { return !matches(n.GetId()) })
}

// warnOfVolumes adds to the preview the volumes on nodes that do not respond or are removed. It omits a volume if
// it is restored. It also does so if this host has the same copy, unless the recovery pauses that volume.
func (p *planner) warnOfVolumes() {
	if p.Isolated {
		return
	}
	absent := p.absentNodes()
	nodes := p.nodesWhere(func(nodeID string) bool { return absent[nodeID] })
	for i, n := range nodes {
		if state.RecordsCopies(p.state) || p.removals[n.GetId()] == "" {
			nodes[i] = withoutCopies(n, p.Volumes)
			nodes[i].Volumes = slices.DeleteFunc(nodes[i].GetVolumes(), func(v *clusterpb.NodeVolume) bool {
				return slices.Contains(p.restored, v.GetSpec().GetName()) || p.choices[v.GetSpec().GetName()] != nil
			})
		}
	}
	st, kept := p.withoutOwnStandbys(absent)
	p.Preview.VolumeWarnings = append(state.RemovalWarnings(st, nodes...), kept...)
}

// withoutCopies returns n without the volume copies that the "own" argument lists. A different copy with the same
// volume name is kept.
func withoutCopies(n *clusterpb.Node, own []*clusterpb.NodeVolume) *clusterpb.Node {
	rest := proto.CloneOf(n)
	for _, held := range own {
		name := held.GetSpec().GetName()
		if volume.IsCopy(held, volume.CopyOn(n, name)) {
			rest.Volumes = slices.DeleteFunc(rest.GetVolumes(), func(v *clusterpb.NodeVolume) bool { return v.GetSpec().GetName() == name })
		}
	}
	return rest
}

// maxErr is the maximum length of a node's error message, in bytes.
const maxErr = 500

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// findings returns a finding for every other node, including nodes that the survey did not cover.
// Nodes that responded come first, so that they are notified without waiting for a timeout.
func (p *planner) findings() []Finding {
	findings, found, revoked := []Finding(nil), make(map[string]bool), revokedIn(p.state)
	for _, f := range p.Found {
		_, known := p.state.Node(f.Node.GetId())
		if found[f.Node.GetId()] = true; !revoked[f.Node.GetId()] && (known || !replaces(p.state, p.Case, f)) {
			findings = append(findings, f)
		}
	}
	for _, n := range othersOf(p.state, p.Self) {
		if !found[n.GetId()] {
			findings = append(findings, Finding{Node: n})
		}
	}
	slices.SortStableFunc(findings, func(a, b Finding) int { return trueFirst(a.Answer != nil, b.Answer != nil) })
	return findings
}

// self returns the change that makes the recovering node a voter. If the node is new, it takes over the
// spec of the node that it replaces.
func (p *planner) self() *raftpb.Change {
	n, _ := p.state.Node(p.Self)
	like := n
	for _, f := range p.Found {
		if like == nil && replaces(p.state, p.Case, f) {
			like, _ = p.state.Node(f.Node.GetId())
		}
	}
	spec := specOf(like)
	spec.Role, spec.Availability = role.Manager, cmp.Or(p.Availability, spec.GetAvailability())
	if !p.runsTasks() {
		spec.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN
	}
	if p.Rehearsal != nil {
		spec.Labels = map[string]string{rehearsal.StandInLabel: "true"}
	} else if p.rehearsal() == nil { // the backup may be of a rehearsal
		delete(spec.GetLabels(), rehearsal.StandInLabel)
	}
	return state.PutNode(&raftpb.PutNode{Id: p.Self, Version: n.GetVersion(), Spec: spec, Role: role.Manager, RaftAddr: p.Addr})
}

func specOf(n *clusterpb.Node) *clusterpb.NodeSpec {
	return cmp.Or(proto.CloneOf(n.GetSpec()), new(clusterpb.NodeSpec))
}

func newWorker(nodeID string) *raftpb.Change {
	return state.PutNode(&raftpb.PutNode{Id: nodeID, Spec: new(clusterpb.NodeSpec), Role: role.Worker})
}

// demote turns a manager into a worker with the given desired role. If that role is manager, package
// membership promotes the node again, but only after the node has reported that it no longer runs a
// manager.
func demote(n *clusterpb.Node, desired clusterpb.NodeRole) []*raftpb.Change {
	spec, description := specOf(n), cmp.Or(proto.CloneOf(n.GetDescription()), new(clusterpb.NodeDescription))
	spec.Role, description.RunsManager = desired, true
	return []*raftpb.Change{
		state.PutNode(&raftpb.PutNode{Id: n.GetId(), Version: n.GetVersion(), Spec: spec, Role: role.Worker}),
		state.ObserveNode(&raftpb.ObserveNode{Id: n.GetId(), Description: description}),
	}
}

// maxServices limits the number of services for which a preview counts unknown tasks.
const maxServices = 1000

func unknownTasks(st *state.State, found []Finding) map[string]uint32 {
	counts := make(map[string]uint32)
	for _, f := range found {
		for taskID, service := range f.Answer.GetTasks() {
			service = text.Clean(service, maxName)
			if _, known := st.Task(taskID); !known && (len(counts) < maxServices || counts[service] > 0) {
				counts[service]++
			}
		}
	}
	return counts
}
