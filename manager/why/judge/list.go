package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/finding/silence"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// shortGrace is how long a task may be rejected by the scheduler or its node before that is a finding.
	shortGrace = 10 * time.Second
	// longGrace is the same for the states that a healthy task also passes through, such as not being ready.
	longGrace = time.Minute
	// rollbackNotice is how long an automatic rollback stays listed after it has completed.
	rollbackNotice = time.Hour
	// pauseGrace is the age from which a rollout that a user has paused is a warning.
	pauseGrace = 10 * time.Minute
	// maxExplained is the number of services in a list whose placement is explained. Each reads the whole state.
	maxExplained = 32
)

// NewFinding returns an entry for the list of findings, with the standard remedy of its cause.
func NewFinding(subject *clusterpb.FindingSubject, cause whypb.Cause, text string) *clusterpb.Finding {
	f := finding{cause: cause, text: text}.entry(subject, nil)
	f.Remedy = causes.Remedy(f, causes.Args{})
	return f
}

// entry converts f for the list of findings.
func (f finding) entry(subject *clusterpb.FindingSubject, advice []string) *clusterpb.Finding {
	severity := causes.SeverityOf(f.cause, 0)
	return &clusterpb.Finding{Code: causes.Code(f.cause), Subject: subject, Severity: severity, Cause: oneLine(f.text), Remedy: causes.JoinRemedies(advice)}
}

// ServiceFindings returns each service's main finding and, if that is silenced, the next one that is not. It omits the
// states that a user has requested, those that may still pass, and those that a node's finding explains.
func ServiceFindings(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	l, active := serviceLister{}, silence.Active(state.Silences(st), now)
	for svc := range st.Services() {
		l.Case = Case{state: st, now: now, service: svc}
		rest := serviceLister{Case: l.Case, explained: l.explained, silences: active}
		f := l.mainFinding()
		if f == nil {
			continue
		}
		found = append(found, f)
		if f.Silence = active.Find(f); f.GetSilence() != nil {
			if next := rest.mainFinding(); urgency(next) > 0 {
				found = append(found, next)
			}
		}
	}
	return found
}

// serviceLister derives the finding of one service at a time.
type serviceLister struct {
	Case

	// explained counts towards maxExplained.
	explained int
	silences  silence.Set
}

// mainFinding ranks the causes as [Service] does. It returns nil if there is none.
func (l *serviceLister) mainFinding() *clusterpb.Finding {
	if l.service.GetPausedToZero() {
		return nil
	}
	worst, update := l.failingTasks(), l.failedRollout()
	if urgency(update) == causes.SeverityError && causes.CauseOf(worst.GetCode()) != whypb.Cause_CAUSE_DISK_FULL {
		return update
	}
	for _, check := range []func() *clusterpb.Finding{l.crashingUpdate, l.regressedUpdate, l.ratedRun, l.silentPort, l.stuckTask} {
		if urgency(worst) < causes.SeverityError {
			worst = mostSevere(worst, check())
		}
	}
	return mostSevere(worst, update)
}

// mostSevere returns the first finding with the highest urgency, so that a warning hides no error. Any may be nil.
func mostSevere(found ...*clusterpb.Finding) *clusterpb.Finding {
	return slices.MaxFunc(found, func(a, b *clusterpb.Finding) int { return cmp.Compare(urgency(a), urgency(b)) })
}

// urgency returns a finding's severity, or 0 if it is silenced.
func urgency(f *clusterpb.Finding) clusterpb.Finding_Severity {
	if f.GetSilence() != nil {
		return 0
	}
	return f.GetSeverity()
}

func (l *serviceLister) entry(f finding, since *timestamppb.Timestamp) *clusterpb.Finding {
	subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_SERVICE, Id: l.service.GetId(), Name: l.service.GetSpec().GetName()}
	f, advice := l.explain(f, forOwner(remedies(f, subject.GetName(), l.insteadOfRollback()), l.service))
	e := f.entry(subject, advice)
	e.StartedAt, e.Silence = since, l.silences.Find(e)
	return e
}

func (l *serviceLister) lasted(since *timestamppb.Timestamp, d time.Duration) bool {
	return l.now.Sub(since.AsTime()) >= d
}

func (l *serviceLister) failedRollout() *clusterpb.Finding {
	u := l.service.GetUpdate()
	if !rollout.HasFailed(u) && rollout.IsPaused(u.GetState()) && l.lasted(u.GetStartedAt(), pauseGrace) {
		return causes.Rate(l.entry(l.rollout()[0], u.GetStartedAt()), causes.Expected)
	}
	if !rollout.HasFailed(u) || rollout.IsOver(u.GetState()) && l.lasted(u.GetCompletedAt(), rollbackNotice) {
		return nil
	}
	f := l.rollout()[0]
	if rollout.IsUnderWay(u.GetState()) {
		f.cause = whypb.Cause_CAUSE_ROLLED_BACK
	}
	return l.entry(f, u.GetStartedAt())
}

// failedRun reports a job's failed run until a later run completes.
func (l *serviceLister) failedRun() *clusterpb.Finding {
	var last, first *clusterpb.JobRun
	for _, run := range slices.Backward(l.service.GetJob().GetRuns()) {
		if run.GetState() == job.Completed {
			break
		}
		if run.GetState() == job.Failed {
			last, first = cmp.Or(last, run), run
		}
	}
	switch found := l.diagnoseRuns(); {
	case len(found) > 0:
		return l.entry(found[0], cmp.Or(first.GetEndedAt(), job.Current(l.service.GetJob()).GetStartedAt()))
	case last == nil:
		return nil
	case job.TimedOut(last):
		return l.entry(l.timedOut(last)[0], first.GetEndedAt())
	}
	f := finding{cause: whypb.Cause_CAUSE_EXITED}
	for _, t := range slices.SortedFunc(l.state.TasksOf(l.service.GetId()), lifecycle.NewestFirst) {
		if t.GetRun() == last.GetNumber() && lifecycle.IsFailure(t.GetStatus().GetState()) {
			f = diagnoseExit(l.state, t)
			break
		}
	}
	f.text = fmt.Sprintf("run %d of job %s failed%s", last.GetNumber(), l.service.GetSpec().GetName(), detail(f.text))
	return l.entry(f, first.GetEndedAt())
}

func (l *serviceLister) failingTasks() *clusterpb.Finding {
	svc, isJob := l.service, spec.IsJob(l.service.GetSpec())
	if isJob && job.Current(svc.GetJob()).GetState() != job.Running {
		return nil
	}
	var (
		pending *clusterpb.Task
		held    bool
		worst   *clusterpb.Finding
	)
	for _, s := range slot.Group(l.state.TasksOf(svc.GetId())) {
		t := currentTask(s)
		held = held || lifecycle.Wanted(t) || lifecycle.GivenUp(t)
		switch {
		case isJob && !s.Begun(svc), l.isDisabled(t.GetNodeId()) && t.GetStatus().GetState() != lifecycle.Running:
		case lifecycle.Serving(t) && !probation.Applies(t, l.now):
		case lifecycle.Wanted(t) && t.GetStatus().GetState() == lifecycle.Pending:
			if pending == nil || lifecycle.NewestFirst(t, pending) > 0 {
				pending = t
			}
			worst = mostSevere(worst, l.awaitingRestart(t))
		default:
			worst = mostSevere(worst, l.failingTask(diagnoseTask(l.state, t, l.now)))
		}
		if urgency(worst) == causes.SeverityError {
			return worst
		}
	}
	if pending != nil {
		return mostSevere(worst, l.unplaced(pending, taskName(l.state, pending), pending.GetCreatedAt()))
	}
	if !held && !isJob && spec.IsGlobal(svc.GetSpec()) {
		return l.unplaced(slot.Current(svc).Task("", slot.Slot{}, l.now), svc.GetSpec().GetName(), svc.GetUpdatedAt())
	}
	return worst
}

// isDisabled reports whether a node has a finding that explains why tasks do not start on it.
func (l *serviceLister) isDisabled(nodeID string) bool {
	n, ok := l.state.Node(nodeID)
	return ok && !lifecycle.Well(n)
}

// awaitingRestart keeps a crash loop listed while the scheduler places the next attempt.
func (l *serviceLister) awaitingRestart(t *clusterpb.Task) *clusterpb.Finding {
	earlier := attemptsBefore(l.state, t)
	if len(earlier) == 0 || t.GetStatus().GetErr() != "" {
		return nil
	}
	return l.failingTask(taskDiagnosis{finding: diagnoseExit(l.state, earlier[0]), task: t, witness: earlier[0]})
}

func (l *serviceLister) failingTask(f taskDiagnosis) *clusterpb.Finding {
	if causes.Explain(f.cause).Verdict != broken || !l.persists(f) {
		return nil
	}
	l.followed = f.witness
	first := f.witness
	if earlier := attemptsBefore(l.state, first); len(earlier) > 0 {
		first = earlier[len(earlier)-1]
	}
	e := l.entry(f.finding, first.GetStatus().GetAppliedAt())
	return causes.Rate(e, causes.Unproven.If(l.isHarmless(f)))
}

// persists reports whether a task's fault is more than a single failure that a restart may repair.
func (l *serviceLister) persists(f taskDiagnosis) bool {
	switch status := f.witness.GetStatus().GetState(); {
	case lifecycle.GivenUp(f.task):
		return f.task.GetRun() == 0 // a job's run decides whether the failure counts
	case f.cause == whypb.Cause_CAUSE_NOT_LISTENING:
		return false // silentPort judges the ports of all replicas together
	case f.cause == whypb.Cause_CAUSE_CRASH_LOOP:
		return true
	case !lifecycle.Ended(status):
		return l.lasted(cmp.Or(f.task.GetStatus().GetAppliedAt(), f.task.GetCreatedAt()), longGrace)
	case status == lifecycle.Rejected && f.task.GetId() == f.witness.GetId() && l.lasted(f.task.GetCreatedAt(), shortGrace):
		return true // the node retries in place
	}
	return probation.IsCrashLoop(exitsInARow(l.state, f.witness), lifetime(f.witness))
}

func (l *serviceLister) unplaced(t *clusterpb.Task, name string, since *timestamppb.Timestamp) *clusterpb.Finding {
	if !l.lasted(since, shortGrace) || l.isStopping() {
		return nil
	}
	reason := t.GetStatus().GetErr()
	f := taskDiagnosis{finding: finding{cause: whypb.Cause_CAUSE_NOT_PLACED, text: name + " cannot be placed" + detail(reason)}}
	if l.explained < maxExplained {
		l.explained++
		f = diagnoseUnplaced(l.state, t, name, l.now)
	}
	mayPass := f.cause == whypb.Cause_CAUSE_NOT_PLACED && (reason == "" || !l.lasted(since, causes.Explain(f.cause).Delay))
	if mayPass || causes.Explain(f.cause).Verdict != broken || l.isDisabled(f.awaitedNode()) {
		return nil
	}
	e := l.entry(f.finding, since)
	causes.Rate(e, causes.StillWorks.If(l.serves())|causes.Expected.If(l.awaitsReturn(since.AsTime()))|causes.Unproven.If(l.isIdleAgent(f)))
	if f.cause == whypb.Cause_CAUSE_VOLUME_UNAVAILABLE {
		e.Remedy = cmp.Or(addCopies(e, l.state, l.lostVolumes(), "", l.now), e.GetRemedy())
	}
	return e
}

// isStopping reports whether a task of the service is about to release its ports, volumes and reservations.
func (l *serviceLister) isStopping() bool {
	for t := range l.state.TasksOf(l.service.GetId()) {
		if !lifecycle.Wanted(t) && t.GetStatus().GetState() == lifecycle.Running && !l.isDisabled(t.GetNodeId()) {
			return true
		}
	}
	return false
}
