package soak

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// reportTimeout is the time limit for a node to be reported as unhealthy.
const reportTimeout = 30 * time.Second

// freezeDisk freezes a node's disk. No task may be lost and no command may fail, even on that node.
func freezeDisk(s *soak, n *nodes.Node) {
	stays := s.expectTasksKept(func(fleet.Task) bool { return true })
	s.must(n.Disk.Freeze())
	if s.role(n) == "manager" {
		n.MustMuster("service", "update", "-d", "-q", "--label-add", "frozen="+n.Name, "ledger")
	}
	s.pause(0, 10*time.Second)
	if s.rand.IntN(2) == 0 {
		s.awaitDiskProblem(n, func() error { return nil })
	}
	stays()
	s.must(n.Disk.Thaw())
}

// fillDisk fills a node's disk. No other node may lose a task. A manager that cannot persist its
// vote exits, and systemd restarts it.
func fillDisk(s *soak, n *nodes.Node) {
	stays := s.expectTasksKept(func(t fleet.Task) bool { return t.Node != n.Name })
	s.must(n.Disk.Fill())
	s.pause(0, 10*time.Second)
	_, ended := n.Process("muster", "daemon")
	if ended == nil && s.rand.IntN(2) == 0 {
		s.awaitDiskProblem(n, n.Disk.Fill) // keep filling: a wiped node frees some space once it has its images
	}
	stays()
	s.must(n.Disk.Free())
	if _, ended := n.Process("muster", "daemon"); ended != nil {
		s.t.Logf("the daemon of %s exited: %s", n.Name, n.LogTail(1))
		n.Start()
	}
}

// cutPowerAfterBuild builds an image, and cuts the node's power as soon as the command has returned. The image must be
// complete afterwards.
func cutPowerAfterBuild(s *soak, n *nodes.Node) {
	s.Load(pack.Busybox("busybox:latest"), n)
	dir, content := s.t.TempDir(), fmt.Sprint(s.rand.Uint64())
	s.must(os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM busybox:latest\nRUN echo "+content+" >/content\n"), 0o644))
	n.MustMuster("build", "-q", "-t", "built", dir)
	n.Kill()
	n.Start()
	if got := n.MustMuster("run", "--rm", "--network", "none", "built", "cat", "/content"); strings.TrimSpace(got) != content {
		s.t.Errorf("the built file contains %q, want %q", got, content)
	}
}

// awaitDiskProblem waits until another node reports that n cannot write to its disk. It calls the keep
// callback while it waits, to maintain the fault.
func (s *soak) awaitDiskProblem(n *nodes.Node, keep func() error) {
	s.t.Helper()
	s.Eventually(n.Name+" to be unwell", reportTimeout, func() error {
		s.must(keep())
		r := s.manager(n).Muster("node", "ls")
		if !strings.Contains(r.Stdout, " Unwell ") || !strings.Contains(r.Stderr, n.Name+": state directory: ") {
			return fmt.Errorf("node ls printed:\n%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

// expectTasksKept records the tasks that match the predicate. The returned function fails the test
// unless they are still running.
func (s *soak) expectTasksKept(fits func(fleet.Task) bool) (check func()) {
	s.t.Helper()
	tasks := slices.DeleteFunc(s.Running(s.Nodes[0], "web"), func(t fleet.Task) bool { return !fits(t) })
	return func() {
		s.t.Helper()
		now := fleet.IDs(s.Running(s.manager(s.Nodes[0]), "web"))
		for _, t := range tasks {
			if !slices.Contains(now, t.ID) {
				s.t.Errorf("task %s on %s is no longer running", t.Name, t.Node)
			}
		}
	}
}

// leader returns the leader.
func (s *soak) leader() *nodes.Node { return s.pickManager(true) }

// follower returns a random follower.
func (s *soak) follower() *nodes.Node { return s.pickManager(false) }

// pickManager returns the leader if isLeader is true, else a random follower.
func (s *soak) pickManager(isLeader bool) *nodes.Node {
	s.t.Helper()
	name := strings.TrimSpace(s.Nodes[0].MustMuster("node", "ls", "--format", `{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}`))
	of := slices.DeleteFunc(slices.Clone(s.Nodes[:managers]), func(n *nodes.Node) bool { return (n.Name == name) != isLeader })
	return of[s.rand.IntN(len(of))]
}

// worker returns a random worker.
func (s *soak) worker() *nodes.Node { return s.Nodes[managers+s.rand.IntN(members-managers)] }

func (s *soak) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
