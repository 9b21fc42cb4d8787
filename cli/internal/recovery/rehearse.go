package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/wait"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	endRehearsalMessage = "\"muster swarm leave --force\" ends the rehearsal, and deletes its volumes.\n"

	// stableTime is how long all services must run, because a server may exit soon after it has read its data.
	stableTime = 5 * time.Second
	// brokenTimeout is the time for a failing service to recover, and startTimeout for a starting one to become ready.
	brokenTimeout, startTimeout = 30 * time.Second, 5 * time.Minute
)

// report has a line for each volume and service, by outcome.
type report struct {
	restored, running, skipped, failed []string
	// finished has the restores of the lines in restored.
	finished []*controlpb.RestoreView
	// starting is set if a line of failed may pass without a user's action.
	starting bool
}

// awaitRehearsal waits for the data and the services, and prints the outcome. It fails unless all of them are back,
// and no backup is doubtful.
func awaitRehearsal(ctx context.Context, env *command.Env, p *recoverypb.Preview, prompt bool) error {
	r, err := awaitOutcome(ctx, env, p, prompt, "Not started in a rehearsal")
	if err != nil {
		return fmt.Errorf("the rehearsal continues, but its outcome is unknown: %w", err)
	}
	doubts := p.GetBackupDoubts()
	writeLines(env.Out, "Doubtful backups", doubts)
	fmt.Fprint(env.Out, "\n"+endRehearsalMessage)
	if len(r.failed) > 0 {
		return errors.New(`the rehearsal did not bring everything back: it continues, and "muster findings" shows the remedies`)
	}
	if len(doubts) > 0 {
		return errors.New("the rehearsal found a doubtful backup, so a recovery would need a choice: it continues, so you can check the data")
	}
	return nil
}

// awaitOutcome waits for the data and the services, and prints the report. skipped is the heading of the idle services.
func awaitOutcome(ctx context.Context, env *command.Env, p *recoverypb.Preview, prompt bool, skipped string) (r report, _ error) {
	conn, err := env.Control()
	if err != nil {
		return r, err
	}
	incomplete := restorewatch.FollowRecovery(ctx, env, prompt) != nil // the report has the failures
	undecided := incomplete && len(p.GetBackupDoubts()) > 0            // the services of those volumes do not start
	fmt.Fprintln(env.Err, "Waiting for the services to start.")
	for start, failing := time.Now(), time.Now(); ; wait.Sleep(ctx, time.Second) {
		r = report{}
		if err := cmp.Or(r.addData(ctx, conn), r.addServices(ctx, conn)); err != nil {
			return r, err
		}
		if len(r.failed) > 0 {
			failing = time.Now()
		}
		limit := brokenTimeout
		if r.starting && !undecided || len(r.failed) == 0 {
			limit = startTimeout
		}
		if time.Since(failing) >= stableTime || len(r.failed) > 0 && time.Since(start) >= limit {
			break
		}
	}
	fmt.Fprintln(env.Out)
	writeLines(env.Out, "Restored", r.restored)
	writeList(env.Out, "Running or completed", r.running)
	writeLines(env.Out, skipped, r.skipped)
	writeLines(env.Out, "Not restored", p.GetUnprotected())
	writeLines(env.Out, "Started empty", p.GetEmptyVolumes())
	var mismatched []string
	for _, m := range restorewatch.Mismatches(ctx, env, r.finished) {
		mismatched = slices.Concat(mismatched, []string{"volume " + m.Volumes + ": " + m.Differences}, m.Remedy)
	}
	writeLines(env.Out, "Restored, but check the application", mismatched)
	writeLines(env.Out, "Failed", r.failed)
	return r, nil
}

func (r *report) addData(ctx context.Context, conn grpc.ClientConnInterface) error {
	list, err := controlpb.NewRestoreServiceClient(conn).ListRestores(ctx, &controlpb.ListRestoresRequest{})
	if images := list.GetImages(); images != nil {
		r.failed = append(r.failed, "images: "+cmp.Or(images.GetRestore().GetErr(), "still being restored"))
		r.starting = images.GetRestore().GetErr() == ""
	}
	for _, v := range list.GetVolumes() {
		switch restore := v.GetRestore(); {
		case !restore.GetAutomatic() || restore.GetPhase() == volume.RestoreCanceled:
		case restore.GetPhase() == volume.RestoreDone:
			r.restored = append(r.restored, fmt.Sprintf("volume %s, as of %s", v.GetName(), restore.GetCapturedAt().AsTime().Local().Format(time.RFC3339)))
			r.finished = append(r.finished, v)
		default:
			r.failed = append(r.failed, "volume "+v.GetName()+": "+volume.DescribeRestore(restore))
			r.starting = r.starting || restore.GetErr()+restore.GetObstacle() == ""
		}
	}
	return err
}

func (r *report) addServices(ctx context.Context, conn grpc.ClientConnInterface) error {
	services, err := client.ListServices(ctx, controlpb.NewServiceServiceClient(conn))
	if err != nil {
		return err
	}
	slices.SortFunc(services, func(a, b *controlpb.ServiceView) int {
		return strings.Compare(a.GetService().GetSpec().GetName(), b.GetService().GetSpec().GetName())
	})
	for _, view := range services {
		svc := view.GetService()
		name := svc.GetSpec().GetName()
		if job.IsScheduled(svc.GetSpec()) {
			r.skipped = append(r.skipped, "service "+name+": it is a scheduled job")
			continue
		}
		d, err := whypb.NewWhyServiceClient(conn).Why(ctx, &whypb.WhyRequest{Kind: whypb.Kind_KIND_SERVICE, Name: svc.GetId()})
		if err != nil {
			return err
		}
		switch line := "service " + name + ": " + d.GetSummary(); {
		case d.GetCause() == whypb.Cause_CAUSE_REHEARSAL, d.GetCause() == whypb.Cause_CAUSE_STOPPED:
			r.skipped = append(r.skipped, line)
		case d.GetVerdict() == whypb.Verdict_VERDICT_OK || isInherited(d):
			r.running = append(r.running, name)
		default:
			r.failed = append(r.failed, line)
			r.starting = r.starting || d.GetVerdict() == whypb.Verdict_VERDICT_WAITING
		}
	}
	return nil
}

// isInherited reports whether a service's only problem is an update that failed in the original cluster.
func isInherited(d *whypb.WhyResponse) bool {
	return len(d.GetAlso()) == 0 && (d.GetCause() == whypb.Cause_CAUSE_ROLLED_BACK || d.GetCause() == whypb.Cause_CAUSE_ROLLOUT_PAUSED)
}
