package service

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/history"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// rolloutSummary describes a rollout that is not over.
type rolloutSummary struct {
	// From is 0 if the previous revision is no longer in the history.
	From, To uint64
	Rollback bool
	Author   string
	Started  *timestamppb.Timestamp
	Next     string
	Changes  []change
}

func summarizeRollout(ctx context.Context, r *ui.Request, s *ui.Subject) *rolloutSummary {
	svc, u := s.Service, s.Service.GetUpdate()
	if rollout.IsOver(u.GetState()) {
		return nil
	}
	entries := history.Entries(svc)
	first := slices.IndexFunc(entries, func(e history.Entry) bool { return e.GetSpecVersion() == svc.GetSpecVersion() })
	present := rollout.Present(svc)
	summary := &rolloutSummary{
		To: present.GetNumber(), Rollback: rollout.IsRollback(u.GetState()), Started: u.GetStartedAt(), Next: nextStep(svc, s.Tasks, time.Now()),
		Author: authors(ctx, r, svc, entries[first:first+1], observe.SearchStart(ctx, r))[entries[first].GetNumber()],
	}
	if first > 0 {
		// A sign-in link of any role may open this page, and the page's live updates carry no CSRF token. The page
		// therefore never shows variables.
		show := showNames
		if r.Link >= session.Operator {
			show = showSpec
		}
		summary.From, summary.Changes = entries[first-1].GetNumber(), diff(entries[first-1].SpecRecord, present, show)
	}
	return summary
}

// nextStep states the next step of a rollout and its time. It returns "" if the step is imminent.
func nextStep(svc *clusterpb.Service, tasks []*clusterpb.Task, now time.Time) string {
	u, cfg := svc.GetUpdate(), rollout.Config(svc)
	switch {
	case svc.GetPausedToZero():
		return "The rollout continues when the service is resumed."
	case rollout.IsPaused(u.GetState()):
		return "No other slot is updated until the rollout is resumed or rolled back."
	case rollout.AwaitsPromotion(u.GetState()):
		return "The remaining slots are updated when the canaries are promoted."
	case u.GetBlocked() != "":
		return "The rollout is blocked: " + u.GetBlocked() + "."
	}
	var step string
	var due time.Time
	consider := func(at time.Time, format string, args ...any) {
		if at.After(now) && (step == "" || at.Before(due)) {
			step, due = fmt.Sprintf(format, args...), at
		}
	}
	task := "The new task"
	if rollout.IsAtCanaries(svc) {
		task = "The canary"
	}
	consider(u.GetBakeEndsAt().AsTime(), "All slots are updated. The bake time ends")
	pace, delay := pacing.Of(svc, tasks), cfg.GetDelay().AsDuration()
	for _, p := range u.GetProgress() {
		switch {
		case p.GetDoneAt() == nil && p.GetRunningAt() != nil:
			consider(p.GetRunningAt().AsTime().Add(spec.Monitor(cfg)), "%s of slot %d passes its monitor period of %s", task, p.GetSlot(), spec.Monitor(cfg))
		case p.GetDoneAt() == nil:
			started := p.GetStartedAt().AsTime()
			if resumed := u.GetResumedAt().AsTime(); resumed.After(started) {
				started = resumed
			}
			consider(started.Add(spec.ProgressDeadline(cfg)), "%s of slot %d is not running yet. Its progress deadline is", task, p.GetSlot())
		}
		releasedAt, released := pace.ReleasedAt(p)
		if released && len(u.GetProgress()) < int(u.GetSlots()) && !rollout.IsDeferred(p) && !rollout.IsAtCanaries(svc) {
			consider(releasedAt.Add(delay), "After the update delay of %s, the next slot starts", delay)
		}
	}
	if step == "" {
		return ""
	}
	return fmt.Sprintf("%s at %s UTC, in %s.", step, due.UTC().Format(time.TimeOnly), due.Sub(now).Round(time.Second))
}
