package manager

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/volume/lease/grant"
	"github.com/muster/muster/manager/ca"
	"github.com/muster/muster/manager/clock"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/gossipkeys"
	"github.com/muster/muster/manager/internal/announce"
	"github.com/muster/muster/manager/internal/certificates"
	"github.com/muster/muster/manager/internal/dnsrecords"
	"github.com/muster/muster/manager/internal/joinexpiry"
	"github.com/muster/muster/manager/internal/quarantine"
	"github.com/muster/muster/manager/internal/release"
	"github.com/muster/muster/manager/internal/removedfiles"
	"github.com/muster/muster/manager/internal/silences"
	"github.com/muster/muster/manager/internal/tokens"
	"github.com/muster/muster/manager/internal/trafficcheck"
	"github.com/muster/muster/manager/internal/volume/restriction"
	"github.com/muster/muster/manager/internal/volume/standby"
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
	"github.com/muster/muster/raftstore/state"
)

// controllers returns the controllers for a new term, which together define the cluster's automatic
// behavior. They run in turn in this order. Each sees a state that includes the previous
// controller's proposals, so a new service is placed in one round. Correctness does not depend on
// the order, except that the clock must come first.
func controllers(s *state.State, grants *grant.Ledger, freed *quarantine.Tracker) []*control.Controller {
	placement := freed.Guard(scheduler.ControllerSince(s, time.Now()))
	return []*control.Controller{
		clock.Controller(),                       // sets the clock back if the previous leader's clock was ahead
		runs.Controller(),                        // starts and finishes job runs
		release.Controller(),                     // lets the next services of a deploy start
		fill.ControllerSince(id.New, time.Now()), // fills the slots of services
		update.Controller(id.New, time.Now()),    // updates outdated slots
		restart.Controller(),                     // starts replacements when they are due
		enforce.Controller(id.New),               // moves tasks off nodes that have lost resources
		rebalance.Controller(id.New),             // moves tasks to less loaded nodes
		volumes.ControllerWith(grants),           // moves volumes; stops the tasks of moving or draining volumes
		placement,                                // places tasks and assigns their addresses
		standby.Controller(),                     // orders nodes to keep standbys of volumes
		restriction.Controller(),                 // records the restricted writers of volumes
		reaper.Controller(),                      // deletes old task history
		stacks.Controller(),                      // removes objects that stacks no longer need
		removedfiles.Controller(),                // deletes removed secrets and configs that nothing needs
		membership.Controller(time.Now()),        // removes nodes that joined and never connected
		joinexpiry.Controller(),                  // deletes expired and used join tokens
		silences.Controller(),                    // deletes the silences that have ended
		login.Controller(),                       // deletes expired logins
		gossipkeys.Controller(),                  // rotates the gossip keys
		ca.Controller(),                          // finishes a rotation of the root certificate
		tokens.Controller(),                      // replaces the key for pods' tokens along with the root

		standby.FailoverController(id.New, time.Now()), // starts automatic failovers
	}
}

// runAsLeader runs all leader-only components for one term. If a component fails, the manager exits, because a half-working
// cluster would go unnoticed.
func (m *Manager) runAsLeader(term context.Context) error {
	// The node's context carries the values of the call with which the node joined the cluster. Events must not
	// attribute the leader's actions to that caller.
	term = call.NewContext(term, call.Principal{Kind: call.Anonymous})
	election := m.recorder.Election()
	if err := announce.RecordSentIndexes(term, m.cfg.Store); err != nil && term.Err() == nil {
		m.cfg.Log.WarnContext(term, "cannot record the log index that the nodes have seen", "err", err)
	}
	m.grants.Reset()
	running := controllers(m.cfg.Store.State(), m.grants, m.quarantine)
	m.running.Store(&running)
	g, term := errgroup.WithContext(term)
	g.Go(func() error { return m.recorder.Lead(term, election, m.findings.Watch()) })
	g.Go(func() error { return control.Run(term, m.cfg.Store, m.cfg.Log, running...) })
	g.Go(func() error { return m.dispatcher.Lead(term) })
	g.Go(func() error { return m.roles.Lead(term) })
	g.Go(func() error {
		return whereabouts.Run(term, whereabouts.Config{Store: m.cfg.Store, Node: m.cfg.Node, Log: m.cfg.Log.With("part", "whereabouts")})
	})
	g.Go(func() error {
		return recovery.Announcer{Store: m.cfg.Store, Dial: m.cfg.Node, Log: m.cfg.Log.With("part", "recovery")}.Lead(term)
	})
	g.Go(func() error {
		return announce.Run(term, announce.Config{Store: m.cfg.Store, Node: m.cfg.Node, Log: m.cfg.Log.With("part", "addresses")})
	})
	g.Go(func() error { return m.restores.Lead(term) })
	g.Go(func() error { return m.autoscaler.Lead(term) })
	g.Go(func() error {
		return trafficcheck.Run(term, trafficcheck.Config{
			Store: m.cfg.Store, Node: m.cfg.Node, Contact: m.dispatcher.Contact, Log: m.cfg.Log.With("part", "traffic check"),
		})
	})
	g.Go(func() error { return m.backups.Lead(term) })
	g.Go(func() error { return m.volumeBackups.Lead(term) })
	g.Go(func() error { return m.backupTests.Lead(term) })
	g.Go(func() error { return m.imageWatcher.Lead(term) })
	g.Go(func() error { return m.notifier.Lead(term, m.findings.Watch().Poll) })
	g.Go(func() error {
		return certificates.Run(term, certificates.Config{
			Store: m.cfg.Store, Connect: m.cfg.Connect, LowWaterMark: m.dispatcher.LowWaterMark, Log: m.cfg.Log.With("part", "certificates"),
		})
	})
	g.Go(func() error {
		return dnsrecords.Publisher{Store: m.cfg.Store, Connect: m.cfg.Connect, Log: m.cfg.Log}.Lead(term)
	})
	return g.Wait()
}
