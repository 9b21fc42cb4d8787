package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Limits of the backoff after a round in which no step succeeded.
const retryMin, retryMax = 100 * time.Millisecond, 10 * time.Second

// Reconciler moves nodes to their desired roles and cleans up dead managers. It is stateless, so
// the next leader resumes where this one stopped.
type Reconciler struct {
	Store *raftstore.Store
	// Lock is shared with the [Server].
	Lock Lock
	Log  *slog.Logger
}

// Lead reconciles until the term ends, and then returns nil.
func (r *Reconciler) Lead(term context.Context) error {
	changed := r.Store.SubscribeTo(func(ref state.Ref) bool { return ref.Kind == state.KindNode || ref.Kind == state.KindCluster })
	defer changed.Close()
	retry := wait.Jittered(retryMin, retryMax)
	for {
		var again time.Duration
		err := r.Lock.do(term, func() (err error) {
			again, err = r.reconcile(term)
			return err
		})
		if err == nil {
			retry.Reset()
		} else if term.Err() == nil {
			again = retry.Next()
			r.Log.WarnContext(term, "role change postponed", "retry_in", again, "err", err)
		}
		var due <-chan time.Time
		if again > 0 {
			due = time.After(again)
		}
		select {
		case <-term.Done():
			return nil
		case <-due:
		case <-changed.C:
			// Collect more changes in a larger cluster, because each round iterates over all nodes.
			wait.Sleep(term, clustersize.UpdateWindow(state.NodeCount(r.Store.State()))/4)
			changed.Take()
		}
	}
}

// reconcile executes steps until no step remains, or until every remaining step fails.
func (r *Reconciler) reconcile(ctx context.Context) (again time.Duration, err error) {
	for err == nil {
		v := view{state: r.Store.State(), leader: r.Store.ID(), members: r.Store.Members(), reachable: r.Store.Reachable(), now: time.Now()}
		if v.reachable == nil { // this manager has stepped down
			return 0, nil
		}
		var steps []*step
		if steps, again = v.plan(); len(steps) == 0 {
			break
		}
		err = r.takeOne(ctx, steps)
	}
	return again, err
}

// takeOne tries the steps in order until one succeeds. A step fails if it would endanger the quorum. That failure
// must not block the later steps, because one of them may restore the quorum.
func (r *Reconciler) takeOne(ctx context.Context, steps []*step) error {
	var errs []error
	for _, s := range steps {
		err := r.take(ctx, s)
		if err == nil {
			r.Log.InfoContext(ctx, "changing the role of a node", "node", s.node.GetId(), "hostname", s.node.GetDescription().GetHostname(), "step", s.reason)
			return nil
		}
		errs = append(errs, fmt.Errorf("node %s: %w", s.node.GetId(), err))
		if errdefs.IsUnavailable(err) { // the step may have been applied, so the plan may be stale
			break
		}
	}
	return errors.Join(errs...)
}

func (r *Reconciler) take(ctx context.Context, s *step) error {
	switch {
	case s.removeVote:
		return r.Store.RemoveMember(ctx, s.node.GetId())
	case len(s.successors) > 0:
		return r.Store.TransferLeadership(ctx, s.successors...)
	}
	return r.Store.Propose(ctx, s.changes...)
}
