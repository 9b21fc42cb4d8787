package soak

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// awaitRecovery waits until the cluster has fully recovered.
func (s *soak) awaitRecovery() {
	s.t.Helper()
	for name, check := range map[string]func() error{
		"every node to be ready":                   s.checkNodesReady,
		"the replicas to answer through all nodes": s.checkReplicasRespond,
		"the global service to be on each node":    jobs{s}.checkGlobalService,
		"the job to run once per scheduled time":   jobs{s}.checkScheduledRuns,
		"each task to run once":                    s.checkProcesses,
		"the replicas to be found by name":         s.checkServiceDiscovery,
		"exactly one database server to run":       s.db.checkSingleServer,
		"node doctor to pass on every node":        s.checkDoctor,
	} {
		s.Eventually(name, recoveryTimeout, check)
	}
	s.Eventually("every node to be ready", recoveryTimeout, s.checkNodesReady)
}

// checkNodesReady returns nil if every manager reports every node as ready.
func (s *soak) checkNodesReady() error {
	for _, n := range s.Nodes[:managers] {
		r := n.Muster("node", "ls", "--format", "{{.Hostname}} {{.Status}}")
		if have := strings.Count(r.Stdout, " Ready\n"); r.Exit != 0 || have != members || strings.Count(r.Stdout, "\n") != members {
			return fmt.Errorf("node ls on %s printed: %s%s", n.Name, r.Stdout, r.Stderr)
		}
	}
	return nil
}

// hostname returns the hostname template of web, by which a response reveals its version.
func (s *soak) hostname() string { return fmt.Sprintf("v%d-{{.Task.ID}}", s.version) }

// checkReplicasRespond returns nil if exactly the expected replicas respond through every node, with the last version.
func (s *soak) checkReplicasRespond() error {
	for _, n := range s.Nodes {
		responses, err := fleet.Ask(&s.Clients[0].Namespace, fmt.Sprintf("http://%s:%d/whoami", n.Addr, port), 3*s.replicas)
		if err != nil {
			return fmt.Errorf("through %s: %w", n.Name, err)
		}
		if have := fleet.Replicas(responses); have != s.replicas {
			return fmt.Errorf("%d replicas respond through %s, want %d", have, n.Name, s.replicas)
		}
		for _, r := range responses {
			if !strings.HasPrefix(r.Replica, fmt.Sprintf("v%d-", s.version)) {
				return fmt.Errorf("replica %s responds through %s, want version %d", r.Replica, n.Name, s.version)
			}
		}
	}
	return nil
}

// checkServiceDiscovery returns nil if another service resolves exactly the expected replicas by name,
// and reaches them all through the VIP.
func (s *soak) checkServiceDiscovery() error {
	return s.fromLedger(func(from *nodes.Namespace) error {
		tasks, rcode, err := fleet.LookUp(from, "tasks.web")
		if err != nil || len(tasks) != s.replicas {
			return fmt.Errorf("tasks.web resolves to %v, want %d addresses: %s, %w", tasks, s.replicas, rcode, err)
		}
		virtual, rcode, err := fleet.LookUp(from, "web")
		if err != nil || len(virtual) != 1 {
			return fmt.Errorf("web resolves to %v, want one address: %s, %w", virtual, rcode, err)
		}
		responses, err := fleet.Ask(from, fmt.Sprintf("http://%s/whoami", virtual[0]), 3*s.replicas)
		if err == nil && fleet.Replicas(responses) != s.replicas {
			err = fmt.Errorf("%d replicas respond at %s, want %d", fleet.Replicas(responses), virtual[0], s.replicas)
		}
		return err
	})
}

// fromLedger calls f with the network namespace of the only task of the service "ledger".
func (s *soak) fromLedger(f func(from *nodes.Namespace) error) error {
	for _, pids := range s.PIDs("sleep 1000000") {
		for _, pid := range pids {
			return f(nodes.NamespaceOf(pid))
		}
	}
	return errors.New("the ledger service is not running")
}

// checkProcesses returns nil if the nodes run exactly the expected processes.
func (s *soak) checkProcesses() error {
	for command, want := range map[string]int{"nginx: master": s.replicas, "sleep 1000000": 1} {
		have := 0
		pids := s.PIDs(command)
		for _, of := range pids {
			have += len(of)
		}
		if have != want {
			return fmt.Errorf("%d processes of %q are running, want %d: %v", have, command, want, pids)
		}
	}
	return nil
}

// noPanic fails the test if any run of a daemon has crashed.
func (s *soak) noPanic() {
	s.t.Helper()
	crash := regexp.MustCompile(`(?m)^(panic|fatal error): .*(\n.*){0,20}`)
	for _, n := range s.Nodes {
		log, err := os.ReadFile(n.LogFile())
		s.must(err)
		if found := crash.Find(log); found != nil {
			s.t.Errorf("the daemon of %s crashed:\n%s", n.Name, found)
		}
	}
}

// checkDoctor returns nil if "node doctor" passes on every node.
func (s *soak) checkDoctor() error {
	for _, n := range s.Nodes {
		if r := n.Muster("node", "doctor"); r.Exit != 0 {
			return fmt.Errorf("node doctor on %s failed: %s%s", n.Name, r.Stdout, r.Stderr)
		}
	}
	return nil
}
