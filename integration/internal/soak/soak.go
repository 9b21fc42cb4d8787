package soak

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

const (
	members  = 5
	managers = 3
	// recoveryTimeout is the time limit for a cluster to recover fully from a fault.
	recoveryTimeout = 2 * time.Minute
	port            = 8111
)

// soak is a cluster under test.
type soak struct {
	*fleet.Fleet
	t     *testing.T
	rand  *rand.Rand
	spare *nodes.Node
	// bare is each node's inventory without services.
	bare map[*nodes.Node]nodes.Inventory
	// replicas is how many tasks the service should have.
	replicas int
	version  int
	networks int // the number created so far
	writes   []*writer
	db       *database
	memory   memory
	inbox    *inbox
	views    []view
}

// Run runs for the duration in MUSTER_SOAK, by default 15 minutes. Set MUSTER_SEED to repeat the
// random choices of an earlier run. Set MUSTER_HARM to a regular expression to run only the actions
// whose names match.
func Run(t *testing.T) {
	t.Helper()
	length, err := time.ParseDuration(cmp.Or(os.Getenv("MUSTER_SOAK"), "15m"))
	if err != nil {
		t.Fatalf("MUSTER_SOAK: %v", err)
	}
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("MUSTER_SEED"), strconv.FormatInt(time.Now().UnixNano(), 10)), 10, 64)
	if err != nil {
		t.Fatalf("MUSTER_SEED: %v", err)
	}
	harm, err := regexp.Compile(os.Getenv("MUSTER_HARM"))
	if err != nil {
		t.Fatalf("MUSTER_HARM: %v", err)
	}
	t.Logf("to reproduce: MUSTER_SEED=%d MUSTER_SOAK=%s", seed, length)
	s := start(t, rand.New(rand.NewPCG(seed, 0)))
	s.serve()
	// Even a short run applies each database action once. The protection actions are next, while time remains.
	left := s.shuffled(databaseActions(), harm)
	required := len(left)
	left = append(left, s.shuffled(protectionActions(), harm)...)
	for end := time.Now().Add(length); (required > 0 || time.Now().Before(end)) && !t.Failed(); required-- {
		if len(left) == 0 { // each kind runs once before any repeats
			if left = s.shuffled(actions(), harm); len(left) == 0 {
				t.Fatalf("MUSTER_HARM: no action matches %q", harm)
			}
		}
		s.try(left[0])
		left = left[1:]
	}
	s.checkNoLeftovers()
	s.noPanic()
	s.memory.checkGrowth(t, length)
}

// shuffled returns the actions whose names match, in random order.
func (s *soak) shuffled(all []action, names *regexp.Regexp) []action {
	all = slices.DeleteFunc(all, func(a action) bool { return !names.MatchString(a.name) })
	s.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// start creates the cluster. Each node has its own disk, which can be frozen or filled.
func start(t *testing.T, random *rand.Rand) *soak {
	t.Helper()
	f := fleet.Make(nodes.Build(t, nodes.Config{Nodes: members, Spare: 1, Clients: 2, Disk: 1 << 30, Flags: []string{kubectl.Flag}}), t, managers)
	f.Load(pack.Nginx("nginx:latest"), f.Nodes[0])
	f.Load(pack.Busybox("busybox:latest"), f.Nodes[0])
	f.Load(checkedPostgres(), f.Nodes[0])
	s := &soak{Fleet: f, t: t, rand: random, bare: make(map[*nodes.Node]nodes.Inventory), replicas: 6, spare: f.Spare[0]}
	s.db = newDatabase(s)
	for _, n := range f.Nodes[:managers] {
		kubectl.New(t, n) // the API's process must be part of the inventory
	}
	for _, n := range f.Nodes {
		s.bare[n] = n.Inventory()
	}
	return s
}

// serve creates the workloads. The service "web" receives requests, and the writers update the service "ledger".
func (s *soak) serve() {
	first := s.Nodes[0]
	s.inbox, s.views = newInbox(s), []view{newEventView(), &watchView{resource: "pods"}, &watchView{resource: "nodes"}}
	first.MustMuster("network", "create", "back")
	first.MustMuster("service", "create", "-q", "--replicas", strconv.Itoa(s.replicas), "--name", "web", "--network", "back", "-p", fmt.Sprintf("%d:80", port),
		"--health-http", "80", "--health-start-interval", "200ms", "--health-start-period", "10s",
		"--hostname", s.hostname(), "--restart-delay", "0s", "--update-monitor", "0s", "--drain-timeout", "2s", "nginx:latest")
	first.MustMuster("service", "create", "-q", "--name", "ledger", "--network", "back", "--update-monitor", "0s", "--stop-grace-period", "1s", "--restart-delay", "0s", "busybox:latest", "sleep", "1000000")
	jobs{s}.create()
	first.MustMuster("volume", "create", s.db.volume()) // a claim could not use a stack's own volume
	s.db.create(asStack)
	for i := range 2 {
		s.writes = append(s.writes, &writer{key: fmt.Sprintf("writer%d", i)})
	}
	s.awaitRecovery()
}

// try performs an action under load and waits until the cluster has recovered.
func (s *soak) try(a action) {
	s.t.Helper()
	n := s.Nodes[s.rand.IntN(len(s.Nodes))]
	if a.on != nil {
		n = a.on(s)
	}
	started := time.Now()
	stop, stopCommits := s.write(n), s.db.write()
	defer stopCommits()
	committed := s.db.commits.count()
	var traffic *fleet.Traffic
	if a.planned {
		gently := load.Config{Clients: 2, Pause: time.Millisecond}
		traffic = s.Request(s.Nodes, fmt.Sprintf(":%d/quiet", port), gently, gently)
	}
	a.do(s, n)
	did := time.Since(started)
	s.awaitRecovery()
	stop()
	if traffic != nil {
		traffic.None()
	}
	s.checkAcknowledgedWrites()
	s.db.awaitCommit(committed)
	stopCommits()
	s.db.verify()
	s.Eventually("no finding to be an error", recoveryTimeout, s.checkNoErrors)
	s.checkViews()
	s.t.Logf("%s %s: %s, recovered after %s; %s; %d rows committed (%s)", a.name, n.Name, did.Round(10*time.Millisecond),
		time.Since(started).Round(10*time.Millisecond), s.writeSummary(), s.db.commits.count(), s.db.workload.name)
	s.memory.sample(s.t, s.Nodes)
}

// checkNoLeftovers removes the services and their network, and checks for leftovers.
func (s *soak) checkNoLeftovers() {
	s.t.Helper()
	s.Nodes[0].MustMuster("service", "rm", "web", "ledger", "agent", "tick", "image")
	s.db.mustRun(s.db.workload.remove)
	if s.db.namespaced {
		s.Nodes[0].MustMuster("stack", "rm", s.db.project)
	}
	// The pods' network exists only if the database has been a pod.
	for _, command := range []string{"network rm back", "network rm --force kubernetes", "volume rm " + s.db.volume()} {
		s.Eventually(command+" to succeed", recoveryTimeout, func() error {
			if r := s.Nodes[0].Muster(strings.Fields(command)...); r.Exit != 0 {
				return errors.New(r.Stderr)
			}
			return nil
		})
	}
	for _, n := range s.Nodes {
		s.Eventually("the services to be cleaned up on "+n.Name, recoveryTimeout, func() error {
			now := n.Inventory()
			if left := slices.Concat(now.Minus(s.bare[n]).OfTasks(), now.Beyond(s.bare[n])); len(left) > 0 {
				return fmt.Errorf("resources remain:\n%s", left)
			}
			return nil
		})
	}
}
