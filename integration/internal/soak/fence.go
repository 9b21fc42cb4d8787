package soak

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// The directions in which a partition drops packets, as rules on the other nodes.
const (
	fromNode = "input ip saddr"
	toNode   = "output ip daddr"
)

// startWithDatabase creates a cluster whose only workload is the database.
func startWithDatabase(t *testing.T) *soak {
	t.Helper()
	s := startForDatabase(t, databaseRack(t))
	s.Nodes[0].MustMuster("volume", "create", s.db.volume())
	s.db.create(asStack)
	return s
}

func databaseRack(t *testing.T) *nodes.Rack {
	t.Helper()
	return nodes.Build(t, nodes.Config{Nodes: members, Clients: 2, Disk: 1 << 30})
}

// startForDatabase creates a cluster that has the database's image and no workload.
func startForDatabase(t *testing.T, rack *nodes.Rack) *soak {
	t.Helper()
	f := fleet.Make(rack, t, managers)
	f.Load(checkedPostgres(), f.Nodes[0])
	s := &soak{Fleet: f, t: t, rand: rand.New(rand.NewPCG(1, 0))}
	s.db = newDatabase(s)
	return s
}

// createOn starts the database on a node, without a constraint.
func (d *database) createOn(source *nodes.Node) {
	first := d.s.Nodes[0]
	setOthers := func(availability string) {
		for _, n := range d.s.Nodes {
			if n != source {
				first.MustMuster("node", "update", "--availability", availability, n.Name)
			}
		}
	}
	setOthers("pause")
	first.MustMuster("volume", "create", d.volume())
	d.create(asStack)
	setOthers("active")
}

// Fence applies the faults that cause an automatic failover and whose names match a pattern, with the database as the
// only workload.
func Fence(t *testing.T, pattern string) {
	t.Helper()
	s := startWithDatabase(t)
	harm, err := regexp.Compile(pattern)
	s.must(err)
	selected := s.shuffled(fenceActions(), harm)
	if len(selected) == 0 {
		t.Fatalf("no action matches %q", harm)
	}
	for _, a := range selected {
		func() {
			defer s.db.write()()
			a.do(s, s.db.node)
		}()
		s.db.verify()
		t.Logf("%s: %d rows committed", a.name, s.db.commits.count())
	}
}

// LeaseWithoutManagers writes through the loss of all managers. MUSTER_OUTAGE replaces the duration of ten minutes.
func LeaseWithoutManagers(t *testing.T) {
	t.Helper()
	s := start(t, rand.New(rand.NewPCG(1, 0)))
	outage, err := time.ParseDuration(cmp.Or(os.Getenv("MUSTER_OUTAGE"), "10m"))
	s.must(err)
	s.db.createOn(s.Nodes[managers]) // the second worker gets the standby
	stop := s.db.write()
	defer stop()
	s.db.armFence(s.other(s.db.node))
	stop()
	conn, err := s.db.connect(s.db.node)
	s.must(err)
	defer disconnect(conn)
	for _, n := range s.Nodes[:managers] {
		n.Kill()
	}
	t.Logf("all managers are lost at %s", time.Now().Format(time.TimeOnly))
	for end := time.Now().Add(outage); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		s.must(s.db.commits.insert(conn))
	}
	t.Logf("no write failed for %s; %d rows committed", outage, s.db.commits.count())
	for _, n := range s.Nodes[:managers] {
		n.Start()
	}
	s.Eventually("every node to be ready", recoveryTimeout, s.checkNodesReady)
	s.must(s.db.commits.insert(conn))
	s.db.verify()
}

// fenceActions cause automatic failovers. No fault separates the clients from a node, so they use both sides.
func fenceActions() []action {
	failOver := func(during string, fault func(s *soak, n *nodes.Node) (repair func())) action {
		return action{name: "fail over automatically during " + during, do: func(s *soak, _ *nodes.Node) { s.db.failOverAutomatically(fault) }}
	}
	return onDatabaseNode([]action{
		failOver("a partition", func(s *soak, n *nodes.Node) func() { return s.partition(n, fromNode, toNode) }),
		failOver("a loss of sent packets", func(s *soak, n *nodes.Node) func() { return s.partition(n, fromNode) }),
		failOver("a loss of received packets", func(s *soak, n *nodes.Node) func() { return s.partition(n, toNode) }),
		failOver("a crash of the daemon", func(_ *soak, n *nodes.Node) func() {
			n.KillDaemon()
			return n.Start
		}),
		failOver("a freeze of the daemon", func(s *soak, n *nodes.Node) func() {
			s.signal(n, unix.SIGSTOP, "muster daemon")
			return func() { s.signal(n, unix.SIGCONT, "muster daemon") }
		}),
		failOver("a partition with a skewed clock", func(s *soak, n *nodes.Node) func() {
			s.must(nodes.SkewClock(n, -2*time.Minute))
			s.db.awaitArmed()
			heal := s.partition(n, fromNode, toNode)
			return func() {
				heal()
				s.must(nodes.SkewClock(n, 0))
			}
		}),
		failOver("a partition with a reboot", func(s *soak, n *nodes.Node) func() {
			heal := s.partition(n, fromNode, toNode)
			s.db.awaitCommit(s.db.commits.count())
			n.Kill()
			n.Start()
			return heal
		}),
		failOver("a failure of the disk", func(s *soak, n *nodes.Node) func() {
			s.db.awaitCommit(s.db.commits.count())
			s.must(n.Disk.Abort())
			return func() {
				n.Kill()
				n.Start()
			}
		}),
		failOver("a partition after a planned stop", func(s *soak, n *nodes.Node) func() {
			s.db.writeThroughStop(n)
			return s.partition(n, fromNode, toNode)
		}),
	})
}

// writeThroughStop stops the daemon of the database's node for longer than the lease. No write may fail.
func (d *database) writeThroughStop(n *nodes.Node) {
	s := d.s
	s.t.Helper()
	conn, err := d.connect(n)
	s.must(err)
	defer disconnect(conn)
	n.Stop()
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		s.must(d.commits.insert(conn))
	}
	n.Start()
	s.Eventually("all nodes to return", recoveryTimeout, s.checkNodesReady)
	d.awaitArmed()
	s.must(d.commits.insert(conn))
}

// partition drops the packets between a node and the others. The rules are on the others, so they survive its reboot.
func (s *soak) partition(n *nodes.Node, directions ...string) (heal func()) {
	commands := []string{"add table ip fault"}
	for _, hook := range []string{"input", "output"} {
		commands = append(commands, fmt.Sprintf("add chain ip fault %s { type filter hook %[1]s priority -400; }", hook))
	}
	for _, direction := range directions {
		commands = append(commands, fmt.Sprintf("add rule ip fault %s %s drop", direction, n.Addr))
	}
	others := slices.DeleteFunc(slices.Clone(s.Nodes), func(other *nodes.Node) bool { return other == n })
	for _, other := range others {
		s.sh(other, "nft '"+strings.Join(commands, "; ")+"'")
	}
	return func() {
		for _, other := range others {
			s.sh(other, "nft delete table ip fault")
		}
	}
}

// armFence gives the volume a standby with the shortest lease.
func (d *database) armFence(standby *nodes.Node) {
	d.s.t.Helper()
	d.addStandby(standby)
	d.s.manager(d.node).MustMuster("volume", "update", "--failover-after", "10s", "--failover-max-age", "1h", d.volume())
	d.awaitArmed()
}

// awaitArmed waits until the server is behind its fence. It then leaves time for the nodes' reports.
func (d *database) awaitArmed() {
	d.s.t.Helper()
	d.s.Eventually("the fence", recoveryTimeout, func() error {
		servers := d.s.PIDs(serverCommand)[d.node.Name]
		if len(servers) == 0 {
			return errors.New("no server")
		}
		_, err := nodes.NamespaceOf(servers[0]).Output(d.s.t.Context(), "nft", "list", "table", "inet", "muster_fence")
		return err
	})
	time.Sleep(5 * time.Second)
}

// failOverAutomatically applies a fault until the standby has taken over. The old server must acknowledge no row after the
// new one has started, not even when its node returns.
func (d *database) failOverAutomatically(fault func(*soak, *nodes.Node) (repair func())) {
	s := d.s
	s.t.Helper()
	d.require(isScheduled)
	old, to := d.node, s.other(d.node)
	d.armFence(to)
	captured := d.awaitRound(time.Time{})
	d.commits.giveUp(captured)
	began := time.Now()
	repair := fault(s, old)
	var started time.Time
	s.Eventually("a new server to acknowledge a row", recoveryTimeout, func() error {
		rows := d.commits.matching(func(r row) bool { return r.serverStarted.After(began) })
		if len(rows) == 0 || len(s.PIDs(serverCommand)[to.Name]) == 0 {
			return errors.New("no such row")
		}
		started = rows[0].serverStarted
		return nil
	})
	time.Sleep(5 * time.Second) // the clients keep trying both nodes
	repair()
	s.Eventually("all nodes to return", recoveryTimeout, s.checkNodesReady)
	s.manager(old).MustMuster("volume", "update", "--failover-after", "default", "--failover-max-age", "default", d.volume())
	d.finishFailover(to)
	byOldServer := func(after time.Time) []row {
		return d.commits.matching(func(r row) bool { return !r.serverStarted.Equal(started) && r.acknowledged.After(after) })
	}
	if late := byOldServer(started); len(late) > 0 {
		s.t.Fatalf("the new server started at %s, but another acknowledged %d rows later, the first at %s", started, len(late), late[0].acknowledged)
	}
	if len(byOldServer(began)) == 0 {
		s.t.Fatal("no client reached the old server during the fault")
	}
}

func (l *commitLog) matching(is func(row) bool) []row {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.rows), func(r row) bool { return !is(r) })
}
