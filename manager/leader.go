package manager

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/manager/ca"
	"github.com/muster/muster/manager/clock"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/gossipkeys"
	"github.com/muster/muster/manager/login"
	"github.com/muster/muster/manager/membership"
	"github.com/muster/muster/manager/orchestrator/enforce"
	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/reaper"
	"github.com/muster/muster/manager/orchestrator/rebalance"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/runs"
	"github.com/muster/muster/manager/orchestrator/update"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/manager/scheduler"
	"github.com/muster/muster/manager/stacks"
	"github.com/muster/muster/manager/volumes"
	"github.com/muster/muster/manager/whereabouts"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
)

// controllers returns what the cluster does by itself in a term that begins
// now: the table of contents of its behaviour. They take turns in this order,
// each on a state that holds what the one before proposed, so that a new
// service is placed in one round. Correctness does not depend on the order, but
// for the clock, which comes first.
func controllers() []*control.Controller {
	return []*control.Controller{
		clock.Controller(),                    // sets the clock back, where the last leader's was ahead
		runs.Controller(),                     // begins and ends the runs of jobs
		fill.Controller(id.New),               // fills the slots of services
		update.Controller(id.New, time.Now()), // rolls slots that are out of date
		restart.Controller(),                  // starts replacements when their time has come
		enforce.Controller(id.New),            // moves tasks off nodes that have lost resources
		rebalance.Controller(id.New),          // moves tasks to less loaded nodes
		volumes.Controller(),                  // moves volumes, and stops the tasks of those that move or drain
		scheduler.Controller(),                // places tasks and gives them addresses
		reaper.Controller(),                   // forgets tasks that are history
		stacks.Controller(),                   // removes what stacks no longer need
		membership.Controller(time.Now()),     // forgets nodes that joined and never connected
		login.Controller(),                    // forgets logins that have expired
		gossipkeys.Controller(),               // gives gossip new keys
		ca.Controller(),                       // finishes a rotation of the root certificate
	}
}

// lead runs all that only the leader does, for one term. A part that fails
// ends the manager: nobody would notice a cluster that half works.
func (m *Manager) lead(term context.Context) error {
	// A node runs with the values of the call that made it a member. Events must not
	// name that caller as the cause of all that the leader does.
	term = call.NewContext(term, call.Principal{Kind: call.Anonymous})
	running := controllers()
	m.running.Store(&running)
	g, term := errgroup.WithContext(term)
	g.Go(func() error { return control.Run(term, m.cfg.Store, m.cfg.Log, running...) })
	g.Go(func() error { return m.dispatcher.Lead(term) })
	g.Go(func() error { return m.roles.Lead(term) })
	g.Go(func() error {
		return whereabouts.Run(term, whereabouts.Config{Store: m.cfg.Store, Node: m.cfg.Node, Log: m.cfg.Log.With("part", "whereabouts")})
	})
	g.Go(func() error {
		return recovery.Announcer{Store: m.cfg.Store, Dial: m.cfg.Node, Log: m.cfg.Log.With("part", "recovery")}.Lead(term)
	})
	g.Go(func() error { return m.autoscaler.Lead(term) })
	g.Go(func() error { return m.backups.Lead(term) })
	return g.Wait()
}
