package schedules

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	leaseTime     = 15 * time.Second
	maxStandbyAge = time.Minute
	// reservation fits on a node twice.
	reservation = "24G"
)

// layout describes a cluster, and the nodes on which the database and its standby start.
type layout struct {
	managers, workers int
	home, standby     string
	// pinned gives the database a constraint that rules out the failover.
	pinned bool
}

func (l layout) String() string {
	return fmt.Sprintf("managers=%d,workers=%d,%s-%s,pinned=%t", l.managers, l.workers, l.home, l.standby, l.pinned)
}

// site is a cluster with the service db, whose volume data fails over automatically, and with a twin on each of the two
// nodes that can have the volume.
type site struct {
	*cluster.Cluster
	*journal
	ctx    context.Context
	rand   *rand.Rand
	layout layout
	client *twinClient
	nodes  []*cluster.Node // by name

	// The remaining fields describe the cluster before the current action.
	home, standby *cluster.Node
	// promised is true if no finding reports an obstacle to the failover.
	promised bool
}

// withSite calls f with a new cluster, and returns its steps and its first violation.
func withSite(t *testing.T, l layout, r *rand.Rand, f func(*site)) *journal {
	t.Helper()
	j, dir := &journal{outcome: outcome{reached: make(map[string]int)}}, t.TempDir()
	cfg := cluster.Config{
		Managers: l.managers, Workers: l.workers, Mixed: true, Faults: true, RaftMultiplier: 3, Seed: r.Uint64(),
	}
	cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
		c.WorkDir = dir
		s := &site{Cluster: c, journal: j, ctx: ctx, rand: r, layout: l, home: c.Nodes[l.home], standby: c.Nodes[l.standby]}
		for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
			s.nodes = append(s.nodes, c.Nodes[name])
		}
		s.deploy()
		s.client = &twinClient{cluster: c, journal: j, home: s.home}
		defer s.client.start()()
		f(s)
	})
	return j
}

func (s *site) deploy() {
	s.Script("postgres", executortest.Behaviour{StopDelay: time.Second})
	const create = "service create -q --update-monitor 0s --name %s --mount src=%s,dst=/data --constraint node.hostname==%s"
	for _, n := range []*cluster.Node{s.home, s.standby} {
		s.must(create+" postgres", twinOn(n), twinOn(n), n.Name)
	}
	s.must(create+" --reserve-memory %s postgres", "db", "data", s.home.Name, reservation)
	if !s.layout.pinned {
		s.must("service update -q --constraint-rm node.hostname==%s db", s.home.Name)
	}
	s.must("swarm backup keygen key")
	s.must("swarm backup schedule set -R key.pub %s", filepath.Join(s.WorkDir, "bucket"))
	s.must("volume update --standby %s --standby-interval 10s --failover-after %s --failover-max-age %s data",
		s.standby.Name, leaseTime, maxStandbyAge)
}

// must runs a command on the leader.
func (s *site) must(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	s.notef("$ muster %s", line)
	ctx, cancel := context.WithTimeout(s.ctx, recoveryTimeout)
	defer cancel()
	if out := s.Leader().Muster(ctx, strings.Fields(line)...); out.Status != 0 {
		s.report(fmt.Errorf("%s: %s", line, out.Err))
	}
}

// await reports a violation unless a condition becomes true within the limit.
func (s *site) await(limit time.Duration, desc string, ok func() bool) {
	for start := time.Now(); !s.failed() && !ok(); time.Sleep(time.Second) {
		if time.Since(start) > limit {
			v, _ := s.State().Volume("data")
			s.report(violation(errOverdue, "waited %s for %s\nfindings: %s\nvolume: %v", limit, desc, s.findings(), v))
		}
	}
}

func (s *site) findings() findings {
	list, err := whypb.NewFindingServiceClient(s.Control()).ListFindings(s.ctx, &whypb.ListFindingsRequest{Quick: true})
	s.report(err)
	return list.GetFindings()
}

// holdsQuorum reports whether the cluster has no leader without a node.
func (s *site) holdsQuorum(n *cluster.Node) bool {
	return s.layout.managers < 3 && slices.Contains(s.Managers(), n)
}

// apply runs one schedule.
func (s *site) apply(a siteAction) {
	s.awaitProtection()
	if s.failed() {
		return
	}
	s.notef("%s (database: %s, standby: %s, leader: %s)", a.name, s.home.Name, s.standby.Name, s.Leader().Name)
	a.do(s)
	s.repair()
}

// awaitProtection waits for a fresh standby, and for findings that match the layout. It returns at a random point
// between two rounds.
func (s *site) awaitProtection() {
	start := time.Now()
	s.await(recoveryTimeout, "a round", func() bool {
		target, round := state.Standby(s.State(), "data")
		return target.GetId() == s.standby.ID && round.GetCapturedAt().AsTime().After(start)
	})
	s.promised = !s.layout.pinned && !s.holdsQuorum(s.home)
	s.await(recoveryTimeout, fmt.Sprint("the findings to promise a failover: ", s.promised), func() bool {
		return s.findings().about("data", "failover-not-ready") != s.promised
	})
	time.Sleep(time.Second + upTo(s.rand, 8*time.Second))
}

// repair ends all faults. If the database has moved, its old node gets the standby.
func (s *site) repair() {
	s.notef("repair all")
	for _, n := range s.nodes {
		n.Faults.Clear()
		s.Restart(n)
	}
	time.Sleep(resumeTime)
	s.await(recoveryTimeout, "the database to accept writes", func() bool { return s.client.server() != nil })
	s.client.allow(exceptions{})
	if s.client.server() == s.standby && slices.Contains(s.nodes, s.home) {
		s.home, s.standby = s.standby, s.home
		s.must("volume update --standby %s data", s.standby.Name)
	}
}
