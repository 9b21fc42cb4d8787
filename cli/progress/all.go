package progress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/converge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// maxFollowed is how many services are followed concurrently. Each needs a stream, and all clients
// share the limit of 1,000 streams on a connection between managers.
const maxFollowed = 200

// errDependency ends the wait for a service that might never start.
var errDependency = errors.New("a service that it depends on has failed")

// Target is a service to wait for.
type Target struct {
	Service *clusterpb.Service
	Goal    converge.Goal
	// Stack is set if a revision of that stack requested the goal. Messages then name the stack's rollback command.
	Stack string
}

// FollowAll is [Follow] for several services concurrently. When a service fails, FollowAll keeps waiting for the
// services that do not depend on the failed service. The error lists each failed service and has the lowest of their
// exit statuses. Once ctx is done, FollowAll returns ctx's error.
func FollowAll(ctx context.Context, env *command.Env, targets []Target, wait Wait) error {
	api, err := command.Client(env, newClients)()
	if err != nil {
		return err
	}
	waiting, cancel := withTimeout(ctx, wait.Timeout)
	defer cancel()
	b := newBoard(env, len(targets), wait.Quiet)
	defer b.close()

	errs, runs := make([]error, len(targets)), make([]func() error, len(targets))
	dependents := make(map[string][]context.CancelCauseFunc)
	var followed sync.Map // the names of the services whose wait has not ended
	for i, t := range targets {
		own, giveUp := context.WithCancelCause(waiting)
		defer giveUp(nil)
		if !t.Goal.Rollback && !rollout.IsRollback(t.Service.GetUpdate().GetState()) { // a rollback waits for no dependency
			for _, name := range awaitedBy(t.Service) {
				dependents[name] = append(dependents[name], giveUp)
			}
		}
		name := t.Service.GetSpec().GetName()
		followed.Store(name, true)
		runs[i] = func() error {
			defer followed.Delete(name)
			return b.follow(own, api, i, t, wait, &followed)
		}
	}
	var group errgroup.Group
	group.SetLimit(maxFollowed)
	for i, run := range runs {
		group.Go(func() error {
			errs[i] = run()
			if hasFailed := errs[i] != nil && waiting.Err() == nil && !errdefs.IsUnauthorized(errs[i]); hasFailed {
				for _, giveUp := range dependents[targets[i].Service.GetSpec().GetName()] {
					giveUp(errDependency)
				}
			}
			return errs[i]
		})
	}
	if err := group.Wait(); err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return joinByExitStatus(errs)
}

// awaitedBy returns the names of the services that must be ready before a service's new version starts.
func awaitedBy(svc *clusterpb.Service) []string {
	names := slices.Clone(svc.GetPrerequisites().GetServices())
	for _, d := range svc.GetSpec().GetDependsOn() {
		names = append(names, d.GetService())
	}
	return names
}

// follow waits for target number i and shows it on the board.
func (b *board) follow(ctx context.Context, api clients, i int, t Target, wait Wait, followed *sync.Map) error {
	var outcome strings.Builder
	f := newFollower(&command.Env{Err: &outcome}, api, t.Service, Options{Goal: t.Goal, Quiet: wait.Quiet, Timeout: wait.Timeout})
	f.stack, f.urgent = t.Stack, b
	f.isFollowed = func(name string) bool {
		_, ok := followed.Load(name)
		return ok
	}
	if wait.Timeout == 0 {
		f.placementTimeout = placementTimeout
	}
	if !wait.Quiet {
		f.drawer = b.drawer(i, view{f.name, f.nodeName})
	}
	err := f.run(ctx)
	fmt.Fprint(b, outcome.String())
	if command.ExitStatus(err) == command.ExitInterrupted && errors.Is(context.Cause(ctx), errDependency) {
		return &command.StatusError{Status: command.ExitTimeout, Err: fmt.Errorf("stopped waiting for service %s: %w", f.name, errDependency)}
	}
	return err
}

// joinByExitStatus joins errors and gives the result the lowest of their exit statuses. At least one
// error must be non-nil.
func joinByExitStatus(errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	slices.SortStableFunc(errs, func(a, b error) int { return command.ExitStatus(a) - command.ExitStatus(b) })
	errs[0] = &command.StatusError{Status: command.ExitStatus(errs[0]), Err: errs[0]}
	return errors.Join(errs...)
}
