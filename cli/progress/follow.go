package progress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/converge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
)

// stuckAfter is how long to wait for a rollout that makes no progress. It is added to the durations in the service's
// own rollout settings.
const stuckAfter = 15 * time.Minute

// Options control the wait.
type Options struct {
	converge.Goal
	// Quiet suppresses progress output.
	Quiet bool
	// Timeout limits the entire wait. With 0, the wait continues as long as there is progress. For a job, it also
	// continues while any task is running.
	Timeout time.Duration
	// ExitStatus makes the command exit with a failed job's own exit status.
	ExitStatus bool
}

// Follow waits until svc has converged. svc is the service as returned by the command's API call. An
// error carries the exit status that indicates how the rollout ended.
func Follow(ctx context.Context, env *command.Env, svc *clusterpb.Service, opts Options) error {
	conn, err := env.Control()
	if err != nil {
		return err
	}
	return newFollower(env, newClients(conn), svc, opts).run(ctx)
}

// clients are the manager API clients that a wait uses.
type clients struct {
	services controlpb.ServiceServiceClient
	nodes    controlpb.NodeServiceClient
	logs     controlpb.LogServiceClient
	tasks    controlpb.TaskServiceClient
}

func newClients(conn grpc.ClientConnInterface) clients {
	return clients{
		services: controlpb.NewServiceServiceClient(conn), nodes: controlpb.NewNodeServiceClient(conn), logs: controlpb.NewLogServiceClient(conn),
		tasks: controlpb.NewTaskServiceClient(conn),
	}
}

func newFollower(env *command.Env, api clients, svc *clusterpb.Service, opts Options) *follower {
	f := &follower{
		env: env, api: api, opts: opts, id: svc.GetId(), name: svc.GetSpec().GetName(),
		nodes: make(map[string]string), urgent: env.Err,
	}
	v := view{f.name, f.nodeName}
	switch {
	case opts.Quiet:
		f.drawer = quietDrawer{}
	case env.Screen != nil:
		f.drawer = &screen{view: v, w: env.Err, size: env.Screen}
	default:
		f.drawer = newPlainDrawer(v, env.Err)
	}
	return f
}

// follower holds the state of one wait.
type follower struct {
	env      *command.Env
	api      clients
	opts     Options
	id, name string
	stack    string // as in Target
	drawer   drawer
	nodes    map[string]string // host names by id

	startedAt   time.Time
	first, seen *controlpb.FollowServiceResponse // the first and the latest view

	report converge.Report
	phase  clusterpb.UpdateStatus_State
	best   int       // the highest progress in this phase
	bestAt time.Time // when that progress was reached
	// earlier holds the attempts that had failed to start before the wait began.
	earlier     map[attempt]bool
	firstStarts firstStarts
	exits       exitWatch
	// unplacedAt is when a task was first seen with no suitable node. placementTimeout limits how long the task may
	// stay unplaced; 0 means no limit.
	unplacedAt       time.Time
	placementTimeout time.Duration
	// beforeRestart is the number of the spec that undoes the rollout, if that is only a restart.
	beforeRestart uint64
	// urgent gets the warnings of a quiet wait that must not be buffered until its end.
	urgent            io.Writer
	hasReportedOutage bool
	// isFollowed reports whether the command is also waiting for another service. It is nil for a single service.
	isFollowed func(name string) bool
}

// errTimeout is the cause when a wait times out.
var errTimeout = errors.New("timed out")

// withTimeout cancels ctx with errTimeout after limit, unless limit is 0.
func withTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, limit, errTimeout)
}

func (f *follower) run(ctx context.Context) error {
	ctx, cancel := withTimeout(ctx, f.opts.Timeout)
	defer cancel()
	f.startedAt = time.Now()
	f.bestAt = f.startedAt
	_, err := client.Wait(ctx, f.api.services, f.id, f.opts.Goal, func(view *controlpb.FollowServiceResponse, r converge.Report) error {
		f.first = cmp.Or(f.first, view)
		f.seen, f.report = view, r
		return f.show(ctx)
	})
	switch {
	case err == nil:
		f.beforeRestart = f.fetchBeforeRestart(ctx)
		return f.outcome(ctx)
	case errors.Is(context.Cause(ctx), errTimeout) || errors.Is(err, errTimeout):
		return f.timedOut(ctx, err)
	case errors.Is(err, ErrCannotStart) || errors.Is(err, errKeepsExiting):
		return &command.StatusError{Status: command.ExitTimeout, Err: err}
	case ctx.Err() != nil:
		if f.opts.Quiet { // with --quiet, the cause of the delay has not been shown yet
			f.showWaitingSlot()
		}
		return f.interrupted()
	case errdefs.IsNotFound(err):
		return fmt.Errorf("service %s was removed while waiting for it", f.name)
	case errdefs.IsUnavailable(err):
		return err
	case errdefs.IsUnauthorized(err):
		return &command.StatusError{Status: command.ExitTimeout, Err: fmt.Errorf(
			"stopped waiting for service %s, which keeps converging in the background: %w", f.name, err)}
	}
	return fmt.Errorf("follow service %s: %w", f.name, err)
}

// show draws the latest report. It returns an error if tasks cannot start, cannot be placed or keep exiting. If the
// user set no timeout, it also returns an error once the rollout has stopped making progress.
func (f *follower) show(ctx context.Context) error {
	now := time.Now()
	f.fetchNodeNames(ctx)
	f.checkFirstStarts()
	f.warnOutage(ctx, now)
	if !f.report.Idle {
		f.drawer.draw(withoutCauses(f.report, f.seen.GetService()))
	}
	if f.report.Verdict != converge.Waiting {
		return nil
	}
	if err := cmp.Or(f.checkStarts(), f.checkPlacement(now)); err != nil {
		return err
	}
	if err := f.checkExits(ctx, now); err != nil {
		return err
	}
	awaitsTurn := f.isFollowed != nil && slices.ContainsFunc(f.seen.GetService().GetPrerequisites().GetServices(), f.isFollowed)
	busy := f.report.Job && f.report.Running > 0 || f.report.Pending || now.Before(f.report.BakeEndsAt) || awaitsTurn
	if f.report.Phase != f.phase || f.report.Headway > f.best || busy {
		f.phase, f.best, f.bestAt = f.report.Phase, f.report.Headway, now
	}
	if limit := stallLimit(f.seen.GetService().GetSpec()); now.Sub(f.bestAt) >= limit && f.opts.Timeout == 0 {
		return fmt.Errorf("no progress for %s: %w", limit, errTimeout)
	}
	return nil
}

// stallLimit returns how long a service may take to reach its next step.
func stallLimit(s *clusterpb.ServiceSpec) time.Duration {
	u := s.GetUpdate()
	return stuckAfter + u.GetDelay().AsDuration() + spec.Monitor(u) + spec.ProgressDeadline(u)
}
