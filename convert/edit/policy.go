package edit

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/spec"
)

// restart defines the restart policy flags.
func (e *Edits) restart() {
	conditions := flags.OneOf([]string{"none", "on-failure", "any"}, map[string]clusterpb.RestartPolicy_Condition{
		"none":       clusterpb.RestartPolicy_CONDITION_NONE,
		"on-failure": clusterpb.RestartPolicy_CONDITION_ON_FAILURE,
		"any":        clusterpb.RestartPolicy_CONDITION_ANY,
	})
	known := conditions.Parse
	conditions.Parse = func(s string) (clusterpb.RestartPolicy_Condition, error) {
		c, err := known(s)
		if err != nil && (s == "always" || s == "unless-stopped") { // values from Compose and "docker run"
			err = fmt.Errorf(`%w; use "any" instead of %q`, err, s)
		}
		return c, err
	}
	e.setDefault(scalarFlag(e, "restart-condition", "", "when to restart a task that has exited: none, on-failure or any", conditions,
		func(s *Spec, c clusterpb.RestartPolicy_Condition) { restartOf(s).Condition = c }), "any")
	e.setDefault(scalarFlag(e, "restart-delay", "", "initial delay between restart attempts; doubles with each consecutive restart", flags.Duration,
		func(s *Spec, d *durationpb.Duration) { restartOf(s).Delay = d }), "5s")
	e.setDefault(scalarFlag(e, "restart-max-delay", "", "maximum delay between restarts", flags.Duration,
		func(s *Spec, d *durationpb.Duration) { restartOf(s).MaxDelay = d }), "5m")
	scalarFlag(e, "restart-max-attempts", "", "maximum number of restarts of a slot before giving up; 0 is unlimited", flags.Count,
		func(s *Spec, n uint32) { restartOf(s).MaxAttempts = n })
	scalarFlag(e, "restart-window", "", "window in which restarts are counted; 0 is unlimited", flags.Duration,
		func(s *Spec, d *durationpb.Duration) { restartOf(s).Window = d })
	e.toggle("restart-in-place", "", "restart only the container that has exited, in the same task and on the same node",
		func(s *Spec, on bool) { restartOf(s).InPlace = on })
}

// placement defines the flags that control where tasks may run.
func (e *Edits) placement() {
	listFlag(e, list{
		"constraint", "", "run tasks only on matching nodes: KEY==VALUE or KEY!=VALUE",
		"add a placement constraint: KEY==VALUE or KEY!=VALUE", "remove a placement constraint",
	}, flags.Constraint,
		func(s *Spec, v string) { include(&placementOf(s).Constraints, v) },
		func(s *Spec, v string) { exclude(&placementOf(s).Constraints, v) })
	listFlagWithKey(e, list{
		"placement-pref", "", "spread tasks evenly over the values of a label: spread=node.labels.NAME",
		"add a placement preference: spread=node.labels.NAME", "remove a placement preference: spread=node.labels.NAME",
	}, flags.Spread,
		func(s *Spec, v string) { include(&placementOf(s).Spread, v) },
		flags.Spread,
		func(s *Spec, v string) { exclude(&placementOf(s).Spread, v) })
	listFlag(e, list{
		"affinity", "", "prefer nodes: service==NAME (nodes that run that service), service!=NAME or a constraint; with ,weight=N a matching node gets N tasks before other nodes get one; ,required[,topology=KEY] makes an affinity to a service mandatory",
		"add or update an affinity: service==NAME, service!=NAME or a constraint, with an optional ,weight=N or ,required[,topology=KEY]", "remove an affinity",
	}, flags.Affinity,
		func(s *Spec, v string) {
			p := placementOf(s)
			if i := slices.IndexFunc(p.GetAffinities(), sameCondition(v)); i >= 0 {
				p.Affinities[i] = v
				return
			}
			p.Affinities = append(p.GetAffinities(), v)
		},
		func(s *Spec, v string) {
			p := placementOf(s)
			p.Affinities = slices.DeleteFunc(p.GetAffinities(), sameCondition(v))
		})
	listFlag(e, list{
		"toleration", "", "allow tasks on nodes with a matching taint: KEY[=VALUE][:no-schedule|:no-execute], or * for all taints",
		"add a toleration: KEY[=VALUE][:no-schedule|:no-execute], or *", "remove a toleration",
	}, flags.Toleration,
		func(s *Spec, v string) { include(&placementOf(s).Tolerations, v) },
		func(s *Spec, v string) { exclude(&placementOf(s).Tolerations, v) })
	scalarFlag(e, "replicas-max-per-node", "", "maximum number of tasks per node; 0 is unlimited", flags.Count,
		func(s *Spec, n uint32) { placementOf(s).MaxPerNode = n })
	e.priority()
}

// priority defines the flags that decide which services get scarce capacity.
func (e *Edits) priority() {
	scalarFlag(e, "priority", "", "scheduling priority, from -1000 to 1000; if no node has capacity, tasks of lower-priority services are preempted", flags.Int(-spec.MaxPriority, spec.MaxPriority),
		func(s *Spec, n int64) { s.Priority = int32(n) })
	e.setDefault(scalarFlag(e, "preemption-budget", "", "number of this service's replicas that preemption may leave unavailable; -1 is unlimited", flags.Int(-1, math.MaxUint16),
		func(s *Spec, n int64) {
			s.PreemptionBudget = nil
			if n >= 0 {
				s.PreemptionBudget = new(uint32(n))
			}
		}), "-1")
}

// sameCondition matches an affinity by its condition, regardless of its weight.
func sameCondition(v string) func(string) bool {
	return func(other string) bool { return constraint.Condition(other) == constraint.Condition(v) }
}

// updates defines the flags that control how an update is rolled out.
func (e *Edits) updates() {
	e.rollout("update", updateOf, rolloutTexts{
		parallelism:      "maximum number of slots updated simultaneously; 0 updates all",
		delay:            "delay between updating one slot and the next",
		monitor:          "time to monitor each new task for failure after it starts",
		maxFailureRatio:  "failure rate to tolerate during an update, from 0 to 1",
		order:            "update order: stop-first or start-first",
		progressDeadline: "maximum time for an updated task to reach the running state",
		failureAction:    "action on update failure: pause, continue or rollback",
	}, "pause", "continue", "rollback")
	e.canary()
	e.imageUpdates()
	e.toggle("update-port-check", "", "hold an update whose tasks do not listen on the published or routed ports of the old ones; "+
		"if not set, follows --update-traffic-check",
		func(s *Spec, on bool) { updateOf(s).CheckPorts = new(on) })
	e.toggle("update-traffic-check", "", "fail an update whose tasks return clearly more errors on the service's routes than the old ones; "+
		"false also turns off the port check, unless --update-port-check is set",
		func(s *Spec, on bool) { updateOf(s).IgnoreTraffic = !on })
	e.setDefault(e.fs.Lookup("update-traffic-check"), "true")
	scalarFlag(e, "update-bake", "", "time to keep watching an update for failures after its last slot, up to 24h", flags.Duration,
		func(s *Spec, d *durationpb.Duration) {
			if d.AsDuration() == 0 {
				d = nil // every state format can store this
			}
			updateOf(s).Bake = d
		})
}

// rollbacks defines the flags that control how a rollback is rolled out. A failed rollback is not itself rolled back.
func (e *Edits) rollbacks() {
	e.rollout("rollback", rollbackOf, rolloutTexts{
		parallelism:      "maximum number of slots rolled back simultaneously; 0 rolls back all",
		delay:            "delay between rolling back one slot and the next",
		monitor:          "time to monitor each rolled back task for failure after it starts",
		maxFailureRatio:  "failure rate to tolerate during a rollback, from 0 to 1",
		order:            "rollback order: stop-first or start-first",
		progressDeadline: "maximum time for a rolled back task to reach the running state",
		failureAction:    "action on rollback failure: pause or continue",
	}, "pause", "continue")
}

// rolloutTexts describe the flags of a rollout.
type rolloutTexts struct {
	parallelism, delay, monitor, maxFailureRatio, order, progressDeadline, failureAction string
}

// rollout defines the flags of an update or a rollback. actions lists the allowed failure actions.
func (e *Edits) rollout(prefix string, config func(*Spec) *clusterpb.UpdateConfig, texts rolloutTexts, actions ...string) {
	name := func(s string) string { return prefix + "-" + s }
	e.setDefault(scalarFlag(e, name("parallelism"), "", texts.parallelism, flags.Count,
		func(s *Spec, n uint32) { config(s).Parallelism = &n }), "1")
	scalarFlag(e, name("delay"), "", texts.delay, flags.Duration,
		func(s *Spec, d *durationpb.Duration) { config(s).Delay = d })
	e.setDefault(scalarFlag(e, name("monitor"), "", texts.monitor, flags.Duration,
		func(s *Spec, d *durationpb.Duration) { config(s).Monitor = d }), "5s")
	scalarFlag(e, name("max-failure-ratio"), "", texts.maxFailureRatio, flags.Ratio,
		func(s *Spec, r float64) { config(s).MaxFailureRatio = r })
	e.setDefault(scalarFlag(e, name("order"), "", texts.order, flags.OneOf([]string{"stop-first", "start-first"}, map[string]clusterpb.UpdateConfig_Order{
		"stop-first":  clusterpb.UpdateConfig_ORDER_STOP_FIRST,
		"start-first": clusterpb.UpdateConfig_ORDER_START_FIRST,
	}), func(s *Spec, o clusterpb.UpdateConfig_Order) { config(s).Order = o }), "stop-first")
	e.setDefault(scalarFlag(e, name("progress-deadline"), "", texts.progressDeadline, flags.Duration,
		func(s *Spec, d *durationpb.Duration) { config(s).ProgressDeadline = d }), "10m")

	all := map[string]clusterpb.UpdateConfig_FailureAction{
		"pause":    clusterpb.UpdateConfig_FAILURE_ACTION_PAUSE,
		"continue": clusterpb.UpdateConfig_FAILURE_ACTION_CONTINUE,
		"rollback": clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK,
	}
	maps.DeleteFunc(all, func(name string, _ clusterpb.UpdateConfig_FailureAction) bool { return !slices.Contains(actions, name) })
	e.setDefault(scalarFlag(e, name("failure-action"), "", texts.failureAction, flags.OneOf(actions, all),
		func(s *Spec, a clusterpb.UpdateConfig_FailureAction) { config(s).FailureAction = a }), "pause")
}

// canary defines the flags for an update whose tasks first run alongside the old ones.
func (e *Edits) canary() {
	scalarFlag(e, "update-canary", "", "number of canary replicas to start first, alongside the old ones; if equal to the replica count, the update is blue-green and switches all traffic in one step", flags.Count,
		func(s *Spec, n uint32) { updateOf(s).Canary = n })
	e.setDefault(scalarFlag(e, "update-promote", "", "how canaries are promoted: manual (with \"service promote\") or auto (once they are healthy)",
		flags.OneOf([]string{"manual", "auto"}, map[string]clusterpb.UpdateConfig_Promote{
			"manual": clusterpb.UpdateConfig_PROMOTE_MANUAL,
			"auto":   clusterpb.UpdateConfig_PROMOTE_AUTO,
		}), func(s *Spec, p clusterpb.UpdateConfig_Promote) { updateOf(s).Promote = p }), "manual")
}
