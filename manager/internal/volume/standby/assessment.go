package standby

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/manager/internal/volume/failover"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// An Assessment is the decision about the automatic failover of a group. The failover, its lease and the findings all
// follow it.
type Assessment struct {
	// Names are sorted.
	Names []string
	// Source has only a name and a status if the node was removed.
	Source *clusterpb.Node
	// Loss describes a lost source, such as "is down". DueAt is when it has been lost for long enough. Both are zero
	// while the source serves the volumes.
	Loss  string
	DueAt time.Time
	// Obstacle is the reason why the group does not fail over, or would not if its source were lost now.
	Obstacle string

	volumes       []*clusterpb.Volume
	after, maxAge time.Duration
	lostAt        time.Time
	plan          *failover.Plan
	// ruledOut is true for a lasting obstacle, which makes the lease useless.
	ruledOut bool
	// planned is set if a planned failover must start.
	planned clusterpb.VolumeMove_Trigger
}

// Assessments returns the decisions for the groups with an automatic failover. It omits a group that is busy, or that no
// task needs while its source is lost. If volumes are given, it assesses only their groups.
func Assessments(c failover.Checker, volumes ...string) (all []*Assessment) {
	s := c.State
	orders := make(map[string]*clusterpb.VolumeStandby)
	for v := range s.Volumes() {
		if v.GetStandby() != nil {
			orders[v.GetId()] = v.GetStandby()
		}
	}
	if len(orders) == 0 {
		return nil
	}
	c.WithoutSource = true
	policies, unfenceable, paths := state.VolumeProtections(s), fenceObstacles(s), reachability.Of(s.Nodes())
	for _, names := range groupsOf(orders) {
		a := newAssessment(s, names, policies)
		selected := len(volumes) == 0 || slices.ContainsFunc(volumes, a.has)
		if !selected || a.after == 0 || a.Source == nil || slices.ContainsFunc(a.volumes, isBusy) {
			continue
		}
		a.detectLoss(c, paths)
		if a.Loss == "" || a.isNeeded(s) {
			a.decide(c, unfenceable, paths)
			all = append(all, a)
		}
	}
	return all
}

func newAssessment(s *state.State, names []string, policies protections) *Assessment {
	a := &Assessment{Names: names}
	a.after, a.maxAge = consent(policies, names)
	for _, name := range names {
		v, _ := s.Volume(name)
		a.volumes = append(a.volumes, v)
	}
	a.Source = sourceOf(s, a.volumes[0])
	return a
}

func (a *Assessment) has(name string) bool { return slices.Contains(a.Names, name) }

// tasks returns the tasks that should run, and that mount a volume of the group.
func (a *Assessment) tasks(s *state.State) (tasks []*clusterpb.Task) {
	for t := range s.Tasks() {
		if lifecycle.Wanted(t) && slices.ContainsFunc(spec.VolumesOf(t, a.Source), a.has) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

func (a *Assessment) isNeeded(s *state.State) bool { return len(a.tasks(s)) > 0 }

func (a *Assessment) decide(c failover.Checker, unfenceable map[string]string, paths reachability.Paths) {
	takeover := a.checkTakeover(c, paths)
	var lasting, passing string
	for _, v := range a.volumes {
		lasting = cmp.Or(lasting, unfenceable[v.GetId()], a.checkQuorum(c.State), takeover, a.checkAge(c, v, slack))
		passing = cmp.Or(passing, a.checkAge(c, v, 0), a.checkFence(c, v), a.checkAttempt(c.State, v))
	}
	a.Obstacle, a.ruledOut = cmp.Or(lasting, passing), lasting != ""
	if takeover == "" && a.Loss == "" {
		a.decidePlanned(c.State)
	}
}

// checkQuorum returns an obstacle if the loss of the source would leave no leader to start the failover.
func (a *Assessment) checkQuorum(s *state.State) string {
	if a.Loss != "" || a.Source.GetRole() != role.Manager {
		return ""
	}
	managers := managersOf(s)
	quorum := len(managers)/2 + 1
	left := slices.DeleteFunc(managers, func(n *clusterpb.Node) bool { return n == a.Source || lifecycle.Down(n) })
	if len(left) >= quorum {
		return ""
	}
	remedy := "use three managers"
	if len(managers) > quorum {
		remedy = "bring the other managers back"
	}
	return fmt.Sprintf("the cluster has no leader without node %s: %s, or move the volume to a worker",
		lifecycle.NodeName(a.Source), remedy)
}

// checkTakeover returns the reason why the tasks could not continue on the standby, or "". It sets a.plan.
func (a *Assessment) checkTakeover(c failover.Checker, paths reachability.Paths) string {
	for _, v := range a.volumes {
		if obstacle := a.checkVolume(c.State, v); obstacle != "" {
			return obstacle
		}
	}
	var err error
	a.plan, err = c.Plan(a.Names[0])
	if err == nil && !slices.Equal(a.plan.Names, a.Names) {
		return "the standby's last round did not cover exactly the volumes " + text.List(a.Names, len(a.Names))
	}
	if obstacle := a.plan.Obstacle(err); obstacle != "" {
		return obstacle
	}
	if _, isolated := paths.IsolatedSince(a.plan.Target.GetId()); isolated && a.needsTunnel(c.State) {
		return fmt.Sprintf("the standby is on node %s, whose tunnel is closed", lifecycle.NodeName(a.plan.Target))
	}
	return scheduler.FailoverShortfall(c.State, a.volumes[0], c.Now)
}

// checkVolume returns the reason why a member's standby cannot replace the volume, or "".
func (a *Assessment) checkVolume(s *state.State, v *clusterpb.Volume) string {
	name := v.GetId()
	target, round := state.Standby(s, name)
	onlyCopyLost := lease.LostCopy(v) != nil && len(state.VolumeCopies(s, name)) == 1
	isBare := func(id string) bool { svc, _ := s.Service(id); return kubepod.IsBare(svc) }
	switch {
	case round == nil:
		return fmt.Sprintf("volume %s has no complete standby", name)
	case !lifecycle.Connected(target):
		return fmt.Sprintf("the standby is on node %s, which is down or disconnected", lifecycle.NodeName(target))
	case state.SoleVolumeHolder(s, name) != a.Source && !onlyCopyLost:
		return fmt.Sprintf("node %s does not have the only copy of volume %s", lifecycle.NodeName(a.Source), name)
	case IsPartial(s, name), volume.On(target, name).GetStandalone(), volume.On(a.Source, name).GetStandalone():
		return fmt.Sprintf("a copy of volume %s belongs to standalone containers", name)
	case volume.Unavailable(v) != "":
		return fmt.Sprintf("volume %s %s", name, volume.Unavailable(v))
	case slices.ContainsFunc(v.GetStandby().GetServiceIds(), isBare):
		return fmt.Sprintf("a bare Pod uses volume %s, and cannot change its node: use a StatefulSet or a Deployment", name)
	}
	return ""
}

// checkAge returns an obstacle if a failover could give up more than the maximum age of a member's writes, plus the
// tolerance. The writers of a lost source continue until their lease ends.
func (a *Assessment) checkAge(c failover.Checker, v *clusterpb.Volume, tolerance time.Duration) string {
	_, round := state.Standby(c.State, v.GetId())
	// A source that is not lost keeps writing. So does one that has sent a round long after its last heartbeat.
	captured, at := round.GetCapturedAt().AsTime(), a.lostAt
	if captured.After(at.Add(slack)) {
		at = c.Now
	}
	age, limit := at.Sub(captured), a.maxAge+tolerance
	switch {
	case age > limit:
		return fmt.Sprintf("the standby of volume %s is behind by more than %s (--failover-max-age)", v.GetId(), a.maxAge)
	case age+a.after > limit:
		return fmt.Sprintf("the standby of volume %s would be behind by more than %s (--failover-max-age) when its writers are fenced, "+
			"%s after a loss (--failover-after)", v.GetId(), a.maxAge, a.after)
	case age+lease.Overrun(a.Source) > limit:
		return fmt.Sprintf("the writers of volume %s outlast their stopped daemon until %s, which is more than %s (--failover-max-age) after the standby",
			v.GetId(), at.Add(lease.Overrun(a.Source)).UTC().Format(time.RFC3339), a.maxAge)
	}
	return ""
}

// checkFence returns the reason why the old writers of a member might not be cut off, or "".
func (a *Assessment) checkFence(c failover.Checker, v *clusterpb.Volume) string {
	name, source := v.GetId(), lifecycle.NodeName(a.Source)
	isDue := a.Loss != "" && !c.Now.Before(a.DueAt)
	switch armed, obstacle := state.FenceArmed(c.State, name); {
	case obstacle != "":
		return fmt.Sprintf("the writers of volume %s cannot be fenced: %s", name, text.Clean(obstacle, text.MaxObserved))
	case a.Loss != "" && (lease.Of(v) == 0 || state.LeaseWaived(c.State, name)):
		return fmt.Sprintf("the failover was not ready when node %s was lost, so the writers of volume %s are not fenced", source, name)
	case !armed:
		return fmt.Sprintf("nodes %s and %s have not both confirmed the fence of volume %s, which a node of an earlier release cannot do",
			source, state.NodeName(c.State, v.GetStandby().GetTarget()), name)
	case isDue && state.LeaseExtended(c.State, name):
		return fmt.Sprintf("the lease of volume %s was extended for a planned stop, "+
			"and counts for %s after a restart of both the leader and the standby's node", name, lease.Extension)
	}
	return ""
}

// checkAttempt allows one attempt for each loss, unless the standby's node has reconnected since.
func (a *Assessment) checkAttempt(s *state.State, v *clusterpb.Volume) string {
	m := v.GetMove()
	followsLoss := a.Loss != "" && !m.GetStartedAt().AsTime().Before(a.DueAt.Add(-a.after))
	if followsLoss && !movekind.RulesOf(m).Planned() && a.hasJustFailed(s, v) {
		return "the last attempt failed: " + m.GetErr()
	}
	return ""
}

// hasJustFailed reports whether a failover has failed since the status of either node last changed.
func (a *Assessment) hasJustFailed(s *state.State, v *clusterpb.Volume) bool {
	target, _ := state.Standby(s, v.GetId())
	m := v.GetMove()
	startedAfter := func(n *clusterpb.Node) bool {
		return !m.GetStartedAt().AsTime().Before(n.GetStatus().GetSince().AsTime())
	}
	return movekind.RulesOf(m).Failover && m.GetPhase() == volume.Failed && startedAfter(a.Source) && startedAfter(target)
}
