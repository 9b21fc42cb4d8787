package soak

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/muster/muster/integration/nodes"
)

// preempt creates two services that compete for a port of a node. The service with the higher priority takes the port.
// Once that service is removed, the other service gets the port back.
func preempt(s *soak, n *nodes.Node) {
	by := s.manager(n)
	for priority, name := range []string{"modest", "urgent"} {
		by.MustMuster("service", "create", "-q", "--name", name, "--priority", strconv.Itoa(priority), "--constraint", "node.hostname=="+n.Name,
			"--publish", "mode=host,published=8222,target=80", "--update-monitor", "0s", "--stop-grace-period", "1s", "busybox:latest", "httpd", "-f", "-p", "80")
	}
	if tasks := by.MustMuster("service", "ps", "--no-trunc", "modest"); strings.Count(tasks, "preempted by urgent") != 1 {
		s.t.Errorf("want one task preempted:\n%s", tasks)
	}
	by.MustMuster("service", "rm", "urgent")
	s.Eventually("the preempted service to run again", recoveryTimeout, func() error {
		if running := len(s.Running(by, "modest")); running != 1 {
			return fmt.Errorf("%d tasks are running, want 1", running)
		}
		return nil
	})
	by.MustMuster("service", "rm", "modest")
}

// rebalance drains a node, reactivates it and rebalances the service.
func rebalance(s *soak, n *nodes.Node) {
	by := s.manager(n)
	by.MustMuster("node", "update", "--availability", "drain", "--wait", n.Name)
	by.MustMuster("node", "update", "--availability", "active", n.Name)
	s.awaitRecovery() // only tasks that serve are moved
	by.MustMuster("service", "rebalance", "-q", "web")
	copies := make(map[string]int)
	for _, t := range s.Running(by, "web") {
		copies[t.Node]++
	}
	// The plan need not be empty: it may still move a task between two nodes whose counts of web tasks differ by one.
	// Which of those nodes the scheduler prefers depends on the tasks of other services, and those tasks keep changing.
	left := by.MustMuster("service", "rebalance", "--plan", "web")
	for line := range strings.Lines(left) {
		if move := strings.Fields(line); copies[move[2]] > copies[move[3]]+1 {
			s.t.Errorf("not balanced: %v\n%s", copies, left)
		}
	}
}
