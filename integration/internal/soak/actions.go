package soak

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// action is an operation or fault applied to a node.
type action struct {
	name string
	// planned is true for an action that must not cause any request to fail.
	planned bool
	// on chooses the node. If nil, a random node is used.
	on func(s *soak) *nodes.Node
	do func(s *soak, n *nodes.Node)
}

func actions() []action {
	return slices.Concat(databaseActions(), protectionActions(), fenceActions(), plannedActions(), faults())
}

func plannedActions() []action {
	return []action{
		{name: "update", planned: true, do: func(s *soak, n *nodes.Node) {
			s.version++
			order := []string{"start-first", "stop-first"}[s.rand.IntN(2)]
			s.manager(n).MustMuster("service", "update", "-q", "--update-order", order, "--hostname", s.hostname(), "web")
			s.must(s.checkReplicasRespond())
		}},
		{name: "scale", planned: true, do: func(s *soak, n *nodes.Node) {
			s.replicas = 3 + s.rand.IntN(8)
			s.manager(n).MustMuster("service", "scale", fmt.Sprintf("web=%d", s.replicas))
		}},
		{name: "preempt a task on", planned: true, do: preempt},
		{name: "rebalance after a drain of", planned: true, on: (*soak).nodeWithoutDatabase, do: rebalance},
		{name: "drain", planned: true, on: (*soak).nodeWithoutDatabase, do: func(s *soak, n *nodes.Node) {
			by := s.manager(n)
			by.MustMuster("node", "update", "--availability", "drain", "--wait", n.Name)
			by.MustMuster("node", "update", "--availability", "active", n.Name)
		}},
		{name: "make and remove a network by", planned: true, do: network},
		{name: "run a job that waits for a paused service by", planned: true, do: dependentJob},
		{name: "transfer the lead to", planned: true, on: (*soak).follower, do: func(s *soak, n *nodes.Node) {
			s.manager(n).MustMuster("swarm", "leader", "transfer", n.Name)
		}},
		{name: "promote and demote", planned: true, on: (*soak).worker, do: func(s *soak, n *nodes.Node) {
			s.manager(n).MustMuster("node", "promote", n.Name)
			s.manager(n).MustMuster("node", "demote", n.Name)
		}},
		{name: "demote and promote the leader,", planned: true, on: (*soak).leader, do: func(s *soak, n *nodes.Node) {
			s.manager(n).MustMuster("node", "demote", n.Name)
			s.manager(n).MustMuster("node", "promote", n.Name)
		}},
		{name: "rotate the root certificate beside", planned: true, do: func(s *soak, n *nodes.Node) {
			s.manager(n).MustMuster("swarm", "ca", "--rotate", "--quiet")
		}},
		{name: "restart the daemon of", planned: true, do: func(s *soak, n *nodes.Node) {
			n.Stop()
			s.pause(0, 5*time.Second)
			n.Start()
		}},
	}
}

// network creates a network with a service, and connects a second service, which must reach the first service by name.
// It then removes the services and the network.
func network(s *soak, n *nodes.Node) {
	by := s.manager(n)
	s.networks++
	name := fmt.Sprintf("net%d", s.networks)
	flags := [][]string{nil, {"--internal"}, {"--ipv6"}, {"--ipv4=false", "--ipv6"}}[s.rand.IntN(4)]
	by.MustMuster(slices.Concat([]string{"network", "create"}, flags, []string{name})...)
	by.MustMuster("service", "create", "-q", "--name", "side", "--network", name, "--stop-grace-period", "1s", "busybox:latest", "httpd", "-f", "-p", "80")
	by.MustMuster("service", "update", "-q", "--network-add", name, "ledger")
	s.Eventually("service side to respond by name", recoveryTimeout, func() error {
		return s.fromLedger(func(from *nodes.Namespace) error {
			addrs, rcode, err := fleet.LookUp(from, "side")
			if err != nil || len(addrs) != 1 {
				return fmt.Errorf("side resolves to %v, want one address: %s, %w", addrs, rcode, err)
			}
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			conn, err := from.Dial(ctx, "tcp", net.JoinHostPort(addrs[0], "80"))
			if err != nil {
				return err
			}
			return conn.Close()
		})
	})
	by.MustMuster("service", "update", "-q", "--network-rm", name, "ledger")
	by.MustMuster("service", "rm", "side")
	s.Eventually("the network to be removable", recoveryTimeout, func() error {
		if r := by.Muster("network", "rm", name); r.Exit != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	})
}

func faults() []action {
	return []action{
		{name: "kill the daemon of", do: func(s *soak, n *nodes.Node) {
			n.KillDaemon()
			s.pause(0, 8*time.Second)
			n.Start()
		}},
		{name: "kill containerd of", do: func(s *soak, n *nodes.Node) { n.KillContainerd() }},
		{name: "stop the daemon while containerd starts on", do: func(s *soak, n *nodes.Node) {
			n.KillContainerd()
			s.pause(100*time.Millisecond, 300*time.Millisecond)
			n.Stop()
			n.Start()
		}},
		{name: "kill a task of", do: func(s *soak, n *nodes.Node) { s.signal(n, unix.SIGKILL, "nginx: master") }},
		{name: "kill a shim of", do: func(s *soak, n *nodes.Node) { s.signal(n, unix.SIGKILL, "containerd-shim") }},
		{name: "freeze the daemon of", do: func(s *soak, n *nodes.Node) { s.freeze(n, "muster daemon") }},
		{name: "starve the daemon of", do: starve},
		{name: "starve the daemon of the leader,", on: (*soak).leader, do: starve},
		{name: "freeze containerd of", do: func(s *soak, n *nodes.Node) { s.freeze(n, "containerd ") }},
		{name: "cut off", do: func(s *soak, n *nodes.Node) {
			n.Isolate()
			s.pause(time.Second, 12*time.Second)
			n.Heal()
		}},
		{name: "split off with the next node", do: func(s *soak, n *nodes.Node) {
			next := s.other(n)
			s.Split(n, next)
			s.pause(time.Second, 12*time.Second)
			n.Heal()
			next.Heal()
		}},
		{name: "make deaf", do: func(s *soak, n *nodes.Node) { s.dropTraffic(n, "input") }},
		{name: "make dumb", do: func(s *soak, n *nodes.Node) { s.dropTraffic(n, "output") }},
		{name: "flush the tables of", do: func(s *soak, n *nodes.Node) { s.sh(n, "nft flush ruleset") }},
		{name: "flush the routes of", do: func(s *soak, n *nodes.Node) { s.sh(n, "ip route flush dev mu0; ip neigh flush dev mu0 nud permanent") }},
		{name: "take the tunnel of", do: func(s *soak, n *nodes.Node) { s.sh(n, "ip link del mu0") }},
		{name: "reboot", do: func(s *soak, n *nodes.Node) {
			n.Kill()
			s.pause(0, 15*time.Second)
			n.Start()
		}},
		{name: "build an image and cut the power of", on: (*soak).follower, do: cutPowerAfterBuild},
		{name: "interrupt a pod on", do: interruptPod},
		{name: "cut off the database for a minute on", on: func(s *soak) *nodes.Node { return s.db.node }, do: longOutage},
		{name: "wipe", do: wipe},
		{name: "clone", do: clone},
		{name: "churn networks and services by", do: churn},
		{name: "freeze the disk of the leader,", on: (*soak).leader, do: freezeDisk},
		{name: "freeze the disk of a manager that follows,", on: (*soak).follower, do: freezeDisk},
		{name: "freeze the disk of a worker,", on: (*soak).worker, do: freezeDisk},
		{name: "fill the disk of the leader,", on: (*soak).leader, do: fillDisk},
		{name: "fill the disk of", do: fillDisk},
	}
}

// wipe erases a node's state and rejoins it as a new node.
func wipe(s *soak, n *nodes.Node) {
	if n == s.db.node {
		s.db.require(isScheduled)
	}
	by := s.manager(n)
	id := strings.TrimSpace(by.MustMuster("node", "inspect", "--format", "{{.ID}}", n.Name))
	n.Kill()
	if err := n.Disk.Wipe(); err != nil {
		s.t.Fatal(err)
	}
	n.Start()
	if n == s.db.node {
		s.db.mustNameVolume(by, "node", "rm", "--force", id)
	} else {
		by.MustMuster("node", "rm", "--force", id)
	}
	s.join(n)
	// Load the image on this manager again, because only a manager resolves the name of a loaded image.
	if n == s.Nodes[0] {
		s.Load(checkedPostgres(), n)
	}
	if n == s.db.node {
		s.db.startEmpty(by)
	}
}

// join adds a node that is not a member to the cluster, in its usual role.
func (s *soak) join(n *nodes.Node) {
	s.t.Helper()
	by := s.manager(n)
	token := strings.TrimSpace(by.MustMuster("swarm", "join-token", "-q", s.role(n)))
	n.MustMuster("swarm", "join", "--token", token, "--advertise-addr", n.Addr.String(), by.Addr.String()+":2377")
}

// clone starts a host with a copy of the node's state. The copy must be rejected without affecting
// any task.
func clone(s *soak, n *nodes.Node) {
	copyState(s, n, "")
	if s.role(n) == "manager" {
		// The log and snapshots must be copied at one instant, as in a disk image. If the log were compacted during the
		// copy, the clone would fail with a corrupt log before it presents its identity to the cluster.
		s.signal(n, unix.SIGSTOP, "muster daemon")
		copyState(s, n, "raft")
		s.signal(n, unix.SIGCONT, "muster daemon")
	}
	before := fleet.IDs(s.Running(s.manager(n), "web"))
	s.spare.Start()
	s.Eventually("the duplicate node to be rejected", 30*time.Second, func() error {
		log, err := os.ReadFile(s.spare.LogFile())
		if err == nil && !strings.Contains(string(log), "has a copy of its state directory") {
			err = errors.New(s.spare.LogTail(10))
		}
		return err
	})
	s.pause(time.Second, 5*time.Second)
	if now := fleet.IDs(s.Running(s.manager(n), "web")); !slices.Equal(before, now) {
		s.t.Errorf("tasks changed from %v to %v", before, now)
	}
	s.spare.Kill()
	if err := os.Remove(s.spare.LogFile()); err != nil { // the next clone must start with an empty log
		s.t.Fatal(err)
	}
}

// copyState replaces a directory of the spare host's state with n's.
func copyState(s *soak, n *nodes.Node, dir string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	from, to := filepath.Join(n.StateDir(), dir), filepath.Join(s.spare.StateDir(), dir)
	if err := os.RemoveAll(to); err != nil {
		s.t.Fatal(err)
	}
	// Ignore mounts or files that disappear meanwhile, as in any copy of a running host.
	if out, err := exec.CommandContext(ctx, "cp", "-a", "--one-file-system", from, to).CombinedOutput(); err != nil {
		s.t.Logf("copy %s: %v: %.200s", n.Name, err, out)
	}
}

// role returns a node's role. The first nodes are managers.
func (s *soak) role(n *nodes.Node) string {
	if slices.Contains(s.Nodes[:min(managers, len(s.Nodes))], n) {
		return "manager"
	}
	return "worker"
}

// other returns the node after n.
func (s *soak) other(n *nodes.Node) *nodes.Node {
	for i, m := range s.Nodes {
		if m == n {
			return s.Nodes[(i+1)%len(s.Nodes)]
		}
	}
	return s.Nodes[0]
}

// manager returns the first manager after n.
func (s *soak) manager(n *nodes.Node) *nodes.Node {
	for n = s.other(n); s.role(n) != "manager"; {
		n = s.other(n)
	}
	return n
}

// pause sleeps for a random time while the fault lasts.
func (s *soak) pause(least, most time.Duration) {
	time.Sleep(least + time.Duration(s.rand.Int64N(int64(most-least))))
}

func (s *soak) sh(n *nodes.Node, command string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if _, err := n.Output(ctx, "sh", "-c", command); err != nil {
		s.t.Fatal(err)
	}
}

// dropTraffic drops a node's incoming or outgoing traffic.
func (s *soak) dropTraffic(n *nodes.Node, hook string) {
	s.t.Helper()
	s.sh(n, fmt.Sprintf("nft 'table inet deaf { chain c { type filter hook %s priority -300; meta iifname \"lo\" accept; meta oifname \"lo\" accept; drop; }; }'", hook))
	s.pause(time.Second, 12*time.Second)
	s.sh(n, "nft delete table inet deaf")
}

// signal signals the node's first process whose command line starts with command, if any.
func (s *soak) signal(n *nodes.Node, sig unix.Signal, command string) {
	s.t.Helper()
	all, err := n.Processes()
	if err != nil {
		s.t.Fatal(err)
	}
	for _, p := range all {
		if strings.HasPrefix(filepath.Base(p.Args[0])+" "+strings.Join(p.Args[1:], " "), command) {
			if err := unix.Kill(p.PID, sig); err != nil {
				s.t.Logf("signal %s of %s: %v", p, n.Name, err)
			}
			return
		}
	}
}

// starve lets the daemon run only in short bursts, as on a host that is out of CPU credit.
func starve(s *soak, n *nodes.Node) {
	for range 8 {
		s.signal(n, unix.SIGSTOP, "muster daemon")
		s.pause(200*time.Millisecond, 2*time.Second)
		s.signal(n, unix.SIGCONT, "muster daemon")
		s.pause(0, 50*time.Millisecond)
	}
}

func (s *soak) freeze(n *nodes.Node, command string) {
	s.signal(n, unix.SIGSTOP, command)
	s.pause(time.Second, 10*time.Second)
	s.signal(n, unix.SIGCONT, command)
}
