package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

const (
	stackByContent = iota
	stackRetiring
)

// KindStack is the kind of stack records.
const KindStack Kind = "stack"

func stackKind() *kind[*clusterpb.Stack] {
	return &kind[*clusterpb.Stack]{
		name: KindStack,
		key:  (*clusterpb.Stack).GetId,
		indexes: []func(*clusterpb.Stack) []string{
			stackByContent: contentIndex,
			stackRetiring: func(s *clusterpb.Stack) []string {
				if len(s.GetRetired()) == 0 {
					return nil
				}
				return []string{""}
			},
		},
		item: func(s *clusterpb.Stack) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Stack{Stack: s}}
		},
		object: (*raftpb.SnapshotItem).GetStack,
	}
}

// contentIndex returns the IDs of the secret and config contents that a stack's history keeps.
func contentIndex(s *clusterpb.Stack) (ids []string) {
	for _, r := range s.GetRevisions() {
		for _, f := range r.GetFiles() {
			ids = append(ids, contentID(f.GetFileId(), f.GetRevision()))
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// stackIndex returns the name of the stack that owns the service, if any. A one-off job is not a member.
func stackIndex(s *clusterpb.Service) []string {
	if name := stack.Of(s.GetSpec()); name != "" && oneoff.Source(s.GetSpec()) == "" {
		return []string{name}
	}
	return nil
}

// Stack returns the record of the named stack. A stack that was deployed only with Docker's tools
// has no record.
func Stack(s *State, name string) (*clusterpb.Stack, bool) { return objectsOf(s).stacks.get(name) }

// Stacks yields the records of all stacks, ordered by name.
func Stacks(s *State) iter.Seq[*clusterpb.Stack] { return objectsOf(s).stacks.all() }

// StackNames returns the sorted names of the stacks that have a record or a service.
func StackNames(s *State) []string {
	names := slices.Collect(objectsOf(s).services.values(serviceByStack))
	for record := range objectsOf(s).stacks.all() {
		names = append(names, record.GetId())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// StackServices returns the services of a stack, ordered by name.
func StackServices(s *State, name string) []*clusterpb.Service {
	return slices.SortedFunc(objectsOf(s).services.with(serviceByStack, name), func(a, b *clusterpb.Service) int {
		return cmp.Compare(a.GetSpec().GetName(), b.GetSpec().GetName())
	})
}

// ChangeStack changes a stack and its objects atomically. Instead of an object ID, the command
// returns the stack's resulting revision number.
func ChangeStack(c *raftpb.ChangeStack) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_ChangeStack{ChangeStack: c}}
}

func (tx *tx) changeStack(c *raftpb.ChangeStack) error {
	if ChangesDocuments(c) {
		return tx.changeDocuments(c)
	}
	return tx.changeStackObjects(c)
}

func (tx *tx) changeStackObjects(c *raftpb.ChangeStack) error {
	if c.GetName() == "" {
		return reject(invalid, "a stack needs a name")
	}
	now := timestamppb.New(tx.now)
	old, exists := tx.stacks.get(c.GetName())
	if !exists {
		old = &clusterpb.Stack{Id: c.GetName(), CreatedAt: now}
	}
	if old.GetVersion() != c.GetVersion() {
		return reject(conflict, "stack %s was changed meanwhile", c.GetName())
	}
	if err := tx.checkIdleJobs(c); err != nil {
		return err
	}
	tx.removeBalancers(c)
	files, err := tx.putResources(c)
	if err != nil {
		return err
	}
	if err := tx.putServices(c); err != nil {
		return err
	}
	if err := cmp.Or(tx.propagateStackFiles(c, files), tx.pauseServices(c.GetPaused())); err != nil {
		return err
	}
	tx.orderServices(c)
	// Update the routes before the sweep removes retired objects, because the sweep keeps any secret that a route uses.
	if err := tx.updateHosts(); err != nil {
		return err
	}
	s := shallow(old)
	if ChangesDocuments(c) || c.GetRemove() && tx.removeDocuments(c.GetName()) {
		s.DocumentsVersion = tx.index
	}
	s.Version, s.UpdatedAt, s.Retired, s.Removing = tx.index, now, c.GetRetired(), c.GetRemove()
	for _, r := range c.GetRevisions() {
		r = shallow(r)
		r.CreatedAt, r.Rollouts = now, tx.stackRollouts(stack.Present(old), r)
		s.Revisions = stack.Append(tx.withOutcomes(s.GetRevisions()), r, tx.ServiceByName)
	}
	replaceSource(s, c)
	if c.GetRemove() {
		s.Revisions = nil
	}
	set(tx, &tx.stacks, s)
	for _, f := range files {
		tx.pruneRevisions(f)
	}
	tx.releaseContents(old)
	tx.sweepStack(s.GetId())
	tx.resultID = strconv.FormatUint(stack.Present(s).GetNumber(), 10)
	return nil
}

// replaceSource gives the present revision of s the source and the inputs of a change, if it has any. s may be modified.
func replaceSource(s *clusterpb.Stack, c *raftpb.ChangeStack) {
	present := stack.Present(s)
	if present == nil || c.GetSource() == nil && c.GetInputs() == nil {
		return
	}
	present = shallow(present)
	present.Source = cmp.Or(c.GetSource(), present.GetSource())
	present.Inputs = cmp.Or(c.GetInputs(), present.GetInputs())
	s.Revisions = slices.Clone(s.GetRevisions())
	s.Revisions[len(s.GetRevisions())-1] = present
}

// propagateStackFiles passes new content to the services. The "files" argument lists the secrets and configs that were
// stored for c.Files, in the same order.
func (tx *tx) propagateStackFiles(c *raftpb.ChangeStack, files []*clusterpb.File) error {
	byNoRoll := make(map[bool][]*clusterpb.File)
	for i, f := range files {
		noRoll := ChangesDocuments(c) && c.GetFiles()[i].GetNoRoll()
		byNoRoll[noRoll] = append(byNoRoll[noRoll], f)
	}
	return cmp.Or(tx.propagateFiles(byNoRoll[true], true), tx.propagateFiles(byNoRoll[false], false))
}

// pauseServices pauses or resumes services by ID.
func (tx *tx) pauseServices(paused map[string]bool) error {
	for _, id := range slices.Sorted(maps.Keys(paused)) {
		svc, _ := tx.services.get(id)
		if err := tx.pauseService(&raftpb.PauseService{Id: id, Version: svc.GetVersion(), Paused: paused[id]}); err != nil {
			return err
		}
	}
	return nil
}

// putResources writes the networks, secrets, configs and volumes that services refer to. It returns
// the secrets and configs.
func (tx *tx) putResources(c *raftpb.ChangeStack) (files []*clusterpb.File, err error) {
	for _, n := range c.GetNetworks() {
		if err := tx.createNetwork(n); err != nil {
			return nil, err
		}
	}
	for _, p := range c.GetFiles() {
		f, err := tx.storeFile(p)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	for _, v := range c.GetNewVolumes() {
		if err := tx.createVolume(v); err != nil {
			return nil, err
		}
	}
	for _, v := range c.GetVolumes() {
		if err := tx.updateVolume(v); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// putServices removes the retired services, and writes the other services and the balancers.
func (tx *tx) putServices(c *raftpb.ChangeStack) error {
	isRollback := slices.ContainsFunc(c.GetRevisions(), func(r *clusterpb.StackRevision) bool { return r.GetRollbackTo() != 0 })
	for _, ref := range c.GetRetired() {
		if svc, ok := tx.services.get(ref.GetId()); ok && ref.GetKind() == stack.Service {
			if isRollback {
				tx.recordRolledBackBuilds(svc, nil)
			}
			tx.removeWithGrace(svc.GetId(), c.GetStopGrace())
			tx.removeService(svc)
		}
	}
	before := tx.stageServices(c.GetServices())
	for _, p := range c.GetServices() {
		if err := tx.putStaged(before[p.GetId()], p, c.GetPolicies()[p.GetId()]); err != nil {
			errCause, message := split(err)
			if name := "service " + p.GetSpec().GetName(); !strings.HasPrefix(message, name) {
				return reject(errCause, "%s: %s", name, message)
			}
			return err
		}
	}
	return tx.putBalancers(c)
}

// stageServices replaces each service with a placeholder that has its next spec and ports, and returns the originals by
// ID. Each service is thus validated against the future state of the others. Without the placeholders, two services
// could not swap ports: the service written first would conflict with the other service's old ports.
func (tx *tx) stageServices(puts []*raftpb.PutService) map[string]*clusterpb.Service {
	claimed := make(map[port.Key]bool)
	for _, p := range puts {
		for _, key := range publishedKeys(p.GetSpec().GetPorts()) {
			claimed[key] = true
		}
	}
	before := make(map[string]*clusterpb.Service)
	for _, p := range puts {
		old, _ := tx.services.get(p.GetId())
		before[p.GetId()] = old
		// Keep the service's allocated ports in the placeholder, so that they are not allocated to another
		// service.
		kept := slices.DeleteFunc(slices.Clone(old.GetPorts()), func(had *clusterpb.Port) bool { return claimed[port.Of(had)] })
		tx.services.put(&clusterpb.Service{
			Id: p.GetId(), Spec: p.GetSpec(), Virtual: old.GetVirtual(), Ports: append(kept, p.GetSpec().GetPorts()...),
		})
	}
	return before
}

// putStaged writes a service in place of its placeholder. old is nil for a new service, and policy
// is nil if the service is not autoscaled.
func (tx *tx) putStaged(old *clusterpb.Service, p *raftpb.PutService, policy *clusterpb.AutoscalePolicy) error {
	tx.services.delete(p.GetId())
	if old != nil {
		// Clear the old policy first. Otherwise the service would keep its autoscaled replica count.
		if policy == nil {
			old = shallow(old)
			old.Autoscale = nil
		}
		tx.services.put(old)
	}
	if err := tx.putService(p); err != nil || policy == nil {
		return err
	}
	return tx.autoscaleService(&raftpb.AutoscaleService{
		Id: p.GetId(), Version: tx.index, Policy: policy, Replicas: spec.Replicas(p.GetSpec()), Reason: "its stack set other bounds",
	})
}

// stackRollouts returns the rollouts of a new revision: the rollouts that the command started, and the previous
// revision's rollouts that have not been superseded.
func (tx *tx) stackRollouts(previous, next *clusterpb.StackRevision) map[string]*clusterpb.StackRollout {
	rollouts := make(map[string]*clusterpb.StackRollout)
	for name, r := range previous.GetRollouts() {
		if svc, _ := tx.ServiceByName(name); svc.GetSpecVersion() == r.GetSpecVersion() {
			rollouts[name] = r
		}
	}
	for _, c := range next.GetChanges() {
		if svc, _ := tx.services.get(c.GetObject().GetId()); c.GetAction() == stack.Change && svc.GetSpecVersion() == tx.index {
			rollouts[svc.GetSpec().GetName()] = &clusterpb.StackRollout{SpecVersion: tx.index}
		}
	}
	return rollouts
}

// withOutcomes returns a copy of a stack's revisions in which the rollouts that have fallen short are marked.
func (tx *tx) withOutcomes(revisions []*clusterpb.StackRevision) []*clusterpb.StackRevision {
	if !feature.OrderedDeploys.In(tx.cluster.one()) {
		return revisions
	}
	revisions = slices.Clone(revisions)
	for i, old := range revisions {
		r, end := shallow(old), tx.now
		if i+1 < len(revisions) {
			end = revisions[i+1].GetCreatedAt().AsTime()
		}
		r.Rollouts = maps.Clone(old.GetRollouts())
		for name, started := range old.GetRollouts() {
			svc, _ := tx.ServiceByName(name)
			isReplaced := svc.GetSpecVersion() != started.GetSpecVersion()
			if isReplaced && rollout.FellShort(svc, started.GetSpecVersion()) && !version.LeftInheritedImages(svc, old, end) {
				r.Rollouts[name] = shallow(started)
				r.Rollouts[name].FellShort = true
			}
		}
		revisions[i] = r
	}
	return revisions
}

// recordFallback records the automatic rollback of a rollout that a stack started. Otherwise the next deploy
// would mistake the rollback for a manual change.
func (tx *tx) recordFallback(failed, back *clusterpb.Service) {
	hasFailed := func(r *clusterpb.StackRollout) bool { return r.GetSpecVersion() == failed.GetSpecVersion() }
	next := &clusterpb.StackRollout{SpecVersion: failed.GetSpecVersion(), Fallback: rollout.Present(back).GetNumber()}
	tx.replaceStackRollout(failed, hasFailed, next)
}

// recordRepeat undoes recordFallback when a user repeats the failed rollout without its guards.
func (tx *tx) recordRepeat(back, repeated *clusterpb.Service) {
	fellBack := func(r *clusterpb.StackRollout) bool { return r.GetFallback() == rollout.Present(back).GetNumber() }
	tx.replaceStackRollout(back, fellBack, &clusterpb.StackRollout{SpecVersion: repeated.GetSpecVersion()})
}

// replaceStackRollout replaces the matching rollouts of a service in the revisions of its stack.
func (tx *tx) replaceStackRollout(svc *clusterpb.Service, match func(*clusterpb.StackRollout) bool, next *clusterpb.StackRollout) {
	old, ok := tx.stacks.get(stack.Of(svc.GetSpec()))
	if !ok {
		return
	}
	s, name := shallow(old), svc.GetSpec().GetName()
	s.Version, s.Revisions = tx.index, slices.Clone(old.GetRevisions())
	for i, r := range s.GetRevisions() {
		if match(r.GetRollouts()[name]) {
			r = shallow(r)
			r.Rollouts = maps.Clone(r.GetRollouts())
			r.Rollouts[name] = next
			s.Revisions[i] = r
		}
	}
	if !slices.Equal(s.GetRevisions(), old.GetRevisions()) {
		set(tx, &tx.stacks, s)
	}
}
