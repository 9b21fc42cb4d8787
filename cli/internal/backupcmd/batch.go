package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/cli/internal/volumewatch"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

// gracePeriod is how long an interrupted command may take to start the remaining restores, and again to report them.
const gracePeriod = 30 * time.Second

// operation restores the volumes of one copy.
type operation struct {
	volumes []string
	undo    *undo.Guide
	// start sends the request. The ticket is empty if the request has done all of the work.
	start func(context.Context) (ticket, error)
	// retry tells the user how to repeat the operation, as in `run "muster ..."`. It may be empty.
	retry string
	// independent is true if the other operations are useful without this one, as for lost volumes.
	independent bool

	ticket ticket
	// started is true if the leader has accepted the request, and continues if it is still working on it.
	started, continues bool
	err                error
}

// ticket identifies the restore or the failover that the leader carries out.
type ticket struct{ restoreID, moveID string }

func ticketOf(started *controlpb.StartRestoreResponse) ticket {
	if len(started.GetVolumes()) == 0 {
		return ticket{}
	}
	return ticket{restoreID: started.GetVolumes()[0].GetRestore().GetId()}
}

// withGrace returns a context that ends gracePeriod after ctx, or after this call if ctx has already ended.
func withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	extended, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(gracePeriod, cancel) })
	return extended, func() {
		stop()
		cancel()
	}
}

// runAll starts all operations before it waits for any, so that the leader finishes them without the client. It prints
// the undo of each. Its error names the volumes that are not restored.
func (r *restorer) runAll(ctx context.Context, ops []*operation) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	startAll(ctx, ops)
	for _, op := range ops {
		r.await(ctx, op)
	}
	ctx, cancel := withGrace(ctx)
	defer cancel()
	var failures []error
	var unfinished []string
	for _, op := range ops {
		r.report(ctx, op)
		switch {
		case op.continues:
			unfinished = append(unfinished, op.volumes...)
			failures = append(failures, op.err)
		case op.err != nil && op.retry != "":
			failures = append(failures, fmt.Errorf("%w; to restore %s, %s", op.err, strings.Join(op.volumes, ", "), op.retry))
		case op.err != nil:
			failures = append(failures, op.err)
		}
	}
	if len(unfinished) > 0 {
		failures = append(failures, fmt.Errorf("not restored yet: %s; the cluster continues without this command", strings.Join(unfinished, ", ")))
	}
	return errors.Join(failures...)
}

// startAll outlasts an interruption, because half of a stack's data is worse than all or none. For the same reason, it
// stops if the first request fails.
func startAll(ctx context.Context, ops []*operation) {
	ctx, cancel := withGrace(ctx)
	defer cancel()
	for i, op := range ops {
		if i > 0 && !ops[0].started && !ops[0].independent {
			op.err = fmt.Errorf("the restore of %s was not started", strings.Join(op.volumes, ", "))
			continue
		}
		op.ticket, op.err = op.start(ctx)
		op.started = op.err == nil
	}
}

func (r *restorer) await(ctx context.Context, op *operation) {
	switch {
	case op.ticket == ticket{}:
	case ctx.Err() != nil:
		op.err = ctx.Err()
	case op.ticket.moveID != "":
		op.err = volumewatch.AwaitMove(ctx, r.env, op.volumes[0], op.ticket.moveID, false)
	default:
		op.err = restorewatch.Follow(ctx, r.env, op.ticket.restoreID, false)
	}
}

// report prints an operation's undo. A wait that has failed does not show the outcome, so it first queries the volume.
func (r *restorer) report(ctx context.Context, op *operation) {
	if op.started && op.err != nil {
		view, err := getVolume(ctx, r.env, op.volumes[0])
		switch restore, move := view.GetVolume().GetRestore(), view.GetVolume().GetMove(); {
		case err != nil:
			op.continues = !errdefs.IsNotFound(err)
		case op.ticket.moveID != "":
			op.continues = move.GetId() == op.ticket.moveID && volume.Moving(move)
		case restore.GetId() != op.ticket.restoreID:
		case restore.GetPhase() == volume.RestoreDone:
			op.err = nil
		default:
			op.continues = volume.Restoring(view.GetVolume())
		}
	}
	if op.continues {
		op.undo.PrintPending(op.ticket.restoreID)
		return
	}
	op.undo.Print(ctx)
}

// hasFailed reports whether an operation needs another request.
func hasFailed(ops []*operation) bool {
	return slices.ContainsFunc(ops, func(op *operation) bool { return !op.continues && (op.err != nil || !op.started) })
}
