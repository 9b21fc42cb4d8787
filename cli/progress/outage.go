package progress

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/proto/rollout"
)

// warnOutage reports once that the site is down during a long warm-up, even with --quiet. Only the user can distinguish a
// migration from a broken release.
func (f *follower) warnOutage(ctx context.Context, now time.Time) {
	if f.hasReportedOutage || !isDownForLong(f.report, now) {
		return
	}
	f.hasReportedOutage = true
	v, svc := f.report.Traffic, f.seen.GetService()
	end, reason := v.GetWarmUpEndsAt().AsTime(), "its start period is not over"
	if guard.MayMigrate(svc) && end.Sub(now) > guard.WarmUp(svc) {
		reason = "it has a writable volume and may be migrating data"
	}
	text := fmt.Sprintf("%s: the site is down: %d of %d requests to the new tasks failed, and no old task serves; %s, so the rollout waits until %s (%s from now)",
		f.name, v.GetErrors(), v.GetRequests(), reason, end.Format(time.DateTime+" MST"), end.Sub(now).Round(time.Second))
	if !rollout.IsRollback(f.report.Phase) {
		f.beforeRestart = f.fetchBeforeRestart(ctx)
		text += fmt.Sprintf("; to go back now, run %q", f.rollbackCommand())
	}
	var warning strings.Builder
	(&command.Env{Err: &warning}).Warn(text)
	if f.opts.Quiet {
		fmt.Fprint(f.urgent, warning.String())
	} else {
		f.drawer.note(warning.String())
	}
}

// isDownForLong reports whether two in three requests fail, no old task could take them, and the rollout waits for longer
// than the default warm-up.
func isDownForLong(r converge.Report, now time.Time) bool {
	v := r.Traffic
	waitsLong := rollout.IsUnderWay(r.Phase) && v.GetWarmUpEndsAt().AsTime().Sub(now) > guard.DefaultWarmUp
	hasOldTask := slices.ContainsFunc(r.Slots, func(s converge.Slot) bool { return s.Before })
	return waitsLong && !hasOldTask && 3*v.GetErrors() >= 2*v.GetRequests()
}
