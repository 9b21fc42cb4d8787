package suspicion

import (
	"slices"
	"time"
)

// The limits of the rules, which the package comment describes.
const (
	repairLimit   = 2 * time.Second
	refusalLimit  = 10 * time.Second
	responseLimit = time.Second
	// changeLimit is the time in which the victim must follow a change of the replicas.
	changeLimit = 10 * time.Second
	// deathLimit is the heartbeat timeout, and a margin for the update of the other nodes.
	deathLimit = 3*time.Second + 1500*time.Millisecond
	// skew is the time by which two nodes, or two clients, may differ in observing one event.
	skew = time.Second
)

// rule is the name of a rule.
type rule string

const (
	wrongAnswer    rule = "wrong answer"
	afterRepair    rule = "after the repair"
	serveOrRefuse  rule = "serve or refuse"
	keepServing    rule = "keep serving"
	successorFirst rule = "successor first"
	deadNode       rule = "no traffic to a dead node"
)

// The reasons for which a failed request breaks no rule. A row logs their counts.
const (
	duringChange    rule = "during the change"
	singleSuspected rule = "single replica unavailable"
	beforeLimit     rule = "before a limit"
	slowAfterRepair rule = "slow after the repair"
	notPromised     rule = "unreachable or exempt"
)

var excuses = []rule{singleSuspected, duringChange, beforeLimit, slowAfterRepair, notPromised}

// record has the facts of one row. Its methods are pure.
type record struct {
	victim string
	// singleTask is the ID of the single replica's task at the start of the row.
	singleTask string
	effect     effect
	// mixed is set if some nodes run the old release.
	mixed bool
	// before and after are the services at the start and at the end of the row.
	before, after []service
	// changing has the services whose replicas the change affects.
	changing []string
	// settled is zero if the cluster did not settle. The times of the change are zero without one.
	started, changeStarted, changeEnded, repaired, settled time.Time
	// repairTook is the duration of the repair, which ended at repaired.
	repairTook time.Duration
	// samples are in the order of their start.
	samples []sample
}

// first returns the start of the first matching request, or the zero time.
func (r *record) first(matches func(sample) bool) time.Time {
	if i := slices.IndexFunc(r.samples, matches); i >= 0 {
		return r.samples[i].start
	}
	return time.Time{}
}

// near reports whether a matching request started within the skew of s.
func (r *record) near(s sample, matches func(sample) bool) bool {
	from, _ := slices.BinarySearchFunc(r.samples, s.start.Add(-skew), func(o sample, t time.Time) int { return o.start.Compare(t) })
	for _, o := range r.samples[from:] {
		if o.start.After(s.start.Add(skew)) {
			break
		}
		if matches(o) {
			return true
		}
	}
	return false
}

// period is an interval of time.
type period struct{ from, to time.Time }

// judge applies the rules to the requests of a record.
type judge struct {
	*record
	// successorServed is the time at which another task of the single replica first responded, or zero.
	successorServed time.Time
	// changes has the period in which each service's replicas changed, as the other nodes' clients observed it.
	changes map[string]period
}

func newJudge(r *record) judge {
	j := judge{record: r, changes: make(map[string]period)}
	j.successorServed = r.first(func(s sample) bool { return s.by.service == single && s.by.task != r.singleTask })
	for _, name := range r.changing {
		j.changes[name] = period{r.changeStarted, r.changeEnded}
	}
	// An update changes the replicas from the first response of the new version to the last response of the old one.
	updated := make(map[string]bool)
	for _, s := range r.samples {
		switch name := s.by.service; {
		case s.by.version == newVersion && !updated[name]:
			updated[name] = true
			j.changes[name] = period{s.start.Add(-skew), s.start}
		case s.by.version == oldVersion && updated[name] && s.node != r.victim:
			j.changes[name] = period{j.changes[name].from, s.start}
		}
	}
	return j
}

// verdicts returns the requests that broke a rule, and the failed requests that did not.
func (r *record) verdicts() (broken, tolerated timeline) {
	j := newJudge(r)
	for _, s := range r.samples {
		switch verdict, failure := j.check(s); {
		case verdict == "":
		case slices.Contains(excuses, verdict):
			tolerated.add(verdict, s, failure)
		default:
			broken.add(verdict, s, failure)
		}
	}
	return broken, tolerated
}

// check returns the rule that a request breaks or the reason to tolerate it, and a description of the failure. Both are
// empty for a request that was served correctly.
func (j judge) check(s sample) (verdict rule, failure string) {
	switch {
	case s.entry == viaLoopback:
		return j.checkSingleReplica(s), "stopped"
	case s.entry == viaVIP && j.isRemoved(s):
		return "", "" // the address may be unused, or belong to another service
	case s.outcome != served && s.outcome != hung && s.took > responseLimit:
		return j.checkFailure(s), "slow, " + string(s.outcome)
	case s.outcome != served:
		return j.checkFailure(s), string(s.outcome)
	case s.by.service != s.service:
		return wrongAnswer, "served by the service " + s.by.service
	case j.isOutdated(s):
		return wrongAnswer, "served by " + s.by.version
	case s.took > responseLimit:
		return j.checkSlow(s), "slow"
	}
	return "", ""
}

// checkSlow checks a correct but late response. During the fault it counts as a failure, because a retransmission may
// have succeeded only after the repair.
func (j judge) checkSlow(s sample) rule {
	if verdict := j.checkFailure(s); verdict != afterRepair {
		return verdict
	}
	return slowAfterRepair
}

// checkSingleReplica checks a request to the original task of the single replica.
func (j judge) checkSingleReplica(s sample) rule {
	if s.outcome == served || s.outcome == hung || j.effect == powerLost || j.mixed {
		return ""
	}
	replaced := !j.successorServed.IsZero() && j.successorServed.Before(s.start.Add(skew))
	if replaced {
		return ""
	}
	return successorFirst
}

// isFinal reports whether the request started after the cluster had settled.
func (j judge) isFinal(s sample) bool {
	return !j.settled.IsZero() && s.start.After(j.settled.Add(repairLimit))
}

// isOutdated reports whether the response came from a version that an update has replaced.
func (j judge) isOutdated(s sample) bool {
	wasUpdated := slices.ContainsFunc(j.after, func(now service) bool { return now.name == s.service && now.version != s.by.version })
	if !wasUpdated {
		return false
	}
	change := j.changes[s.service]
	hasConverged := change.to.After(j.changeEnded)
	return j.isFinal(s) || hasConverged && s.start.After(change.to.Add(changeLimit))
}

// checkFailure checks a request that failed.
func (j judge) checkFailure(s sample) rule {
	fromTask := s.entry == viaName || s.entry == viaVIP
	tasksMayStop := j.effect == powerLost || j.mixed
	// A power loss ends the calling task, and the old release may stop it.
	callerMayBeGone := fromTask && tasksMayStop
	afterLimit := s.start.After(j.repaired.Add(repairLimit))
	// A link is up before the command that repairs it has returned.
	isLinkFault := j.effect == linkLost || j.effect == linkFlaps
	linkMayBeUp := isLinkFault && s.start.After(j.repaired.Add(-j.repairTook))
	switch {
	case callerMayBeGone:
		return notPromised
	case j.isRemoved(s):
		return j.checkRemoved(s)
	case j.isFinal(s), afterLimit && !tasksMayStop:
		return afterRepair
	case afterLimit, !s.isFor(j.before):
		return notPromised
	case s.start.After(j.repaired), linkMayBeUp:
		return beforeLimit
	case s.node == j.victim:
		return j.checkVictim(s)
	default:
		return j.checkPeer(s)
	}
}

// isFor reports whether the request is for the health URL or for one of the services.
func (s sample) isFor(services []service) bool {
	return s.entry == viaHealth || slices.ContainsFunc(services, func(o service) bool { return o.name == s.service })
}

// isRemoved reports whether the request's service was removed before the request ended.
func (j judge) isRemoved(s sample) bool {
	return !s.isFor(j.after) && s.start.Add(s.took).After(j.changeStarted)
}

// checkRemoved checks a failed request to a service that the row removes.
func (j judge) checkRemoved(s sample) rule {
	isRejected := slices.Contains([]outcome{refused, unresolved, notFound, unavailable}, s.outcome) && s.took <= responseLimit
	isExemptVictim := s.node == j.victim && (j.mixed || !j.isVictimReachable())
	if isRejected || isExemptVictim {
		return notPromised
	}
	if s.start.Before(j.changeStarted.Add(changeLimit)) {
		return duringChange
	}
	return serveOrRefuse
}

func (j judge) isVictimReachable() bool { return j.effect == sessionLost || j.effect == quorumLost }

// checkVictim checks a request through the victim that failed during the fault.
func (j judge) checkVictim(s sample) rule {
	change := j.changes[s.service]
	overlapsChange := s.start.Add(s.took).After(change.from) && s.start.Before(change.to.Add(changeLimit))
	switch {
	case !j.isVictimReachable(), j.mixed:
		return notPromised
	case overlapsChange:
		return duringChange
	case s.start.After(j.started.Add(refusalLimit)) && !j.isCleanRefusal(s):
		return serveOrRefuse
	case s.entry == viaHealth && j.effect != quorumLost:
		return notPromised // a suspected node may send load balancers elsewhere
	default:
		return keepServing
	}
}

// checkPeer checks a request through another node that failed during the fault.
func (j judge) checkPeer(s sample) rule {
	sinceFault := s.start.Sub(j.started)
	hasSuccessor := !j.successorServed.IsZero() && s.start.After(j.successorServed.Add(skew))
	awaitsSuccessor := s.service == single && !hasSuccessor
	isRejected := (s.outcome == refused || s.outcome == unavailable) && s.took <= responseLimit
	switch {
	case j.effect == quorumLost:
		return keepServing
	case awaitsSuccessor && isRejected:
		return singleSuspected
	case j.effect == linkFlaps, awaitsSuccessor && j.mixed:
		return notPromised
	case j.effect == powerLost && sinceFault > deathLimit:
		return deadNode
	case sinceFault <= refusalLimit:
		return beforeLimit
	case !j.isCleanRefusal(s):
		return serveOrRefuse
	default:
		return keepServing
	}
}

// isCleanRefusal reports whether a node refused a request in time, and in agreement with its health URL.
func (j judge) isCleanRefusal(s sample) bool {
	isRefusal := s.outcome == refused || s.outcome == unavailable || s.outcome == unresolved
	if !isRefusal || s.took > responseLimit {
		return false
	}
	healthFails := j.near(s, func(o sample) bool { return o.node == s.node && o.entry == viaHealth && o.outcome != served })
	servedElsewhere := j.near(s, func(o sample) bool { return o.node != s.node && o.service == s.service && o.outcome == served })
	return healthFails || !servedElsewhere && s.outcome != unavailable
}
