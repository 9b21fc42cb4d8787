package soak

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// jobs are a global service and a scheduled job that live through all actions.
type jobs struct{ *soak }

const tickPeriod = 15 * time.Second

func (s jobs) create() {
	s.Nodes[0].MustMuster("service", "create", "-q", "--name", "agent", "--mode", "global",
		"--update-monitor", "0s", "--stop-grace-period", "1s", "--restart-delay", "0s", "busybox:latest", "sleep", "7000000")
	s.Nodes[0].MustMuster("service", "create", "-q", "--name", "tick", "--schedule", fmt.Sprint("@every ", tickPeriod),
		"--overlap", "replace", "--run-history", "20", "--restart-delay", "0s", "busybox:latest", "true")
}

// checkGlobalService returns nil if each node runs one process of the global service.
func (s jobs) checkGlobalService() error {
	pids := s.PIDs("sleep 7000000")
	for _, n := range s.Nodes {
		if len(pids[n.Name]) != 1 {
			return fmt.Errorf("%s does not run exactly one process of the global service: %v", n.Name, pids)
		}
	}
	return nil
}

// checkScheduledRuns returns nil if a scheduled run completed recently and no scheduled time has two runs.
// The job's run history covers a longer time than any wait in the test.
func (s jobs) checkScheduledRuns() error {
	r := s.Nodes[0].Muster("service", "runs", "--format", "{{.ScheduledAt}} {{.State}}", "tick")
	seen, lately := make(map[string]bool), false
	for line := range strings.Lines(r.Stdout) {
		scheduled, outcome, _ := strings.Cut(strings.TrimSpace(line), " ")
		at, err := time.Parse(time.RFC3339, scheduled)
		if err != nil {
			return err
		}
		if seen[scheduled] {
			return fmt.Errorf("two runs for %s:\n%s", scheduled, r.Stdout)
		}
		seen[scheduled], lately = true, lately || outcome == "completed" && time.Since(at) < 2*tickPeriod
	}
	if !lately {
		return fmt.Errorf("no run has completed recently:\n%s%s", r.Stdout, r.Stderr)
	}
	return nil
}

// dependentJob pauses the global service and creates a job that depends on it. The job must wait until the service is
// resumed. dependentJob then runs the job once more with other arguments.
func dependentJob(s *soak, n *nodes.Node) {
	by := s.manager(n)
	by.MustMuster("service", "pause", "--to-zero", "agent")
	for node, pids := range s.PIDs("sleep 7000000") {
		if len(pids) > 0 {
			s.t.Errorf("the paused service still runs on %s: %v", node, pids)
		}
	}
	by.MustMuster("service", "create", "-d", "--name", "batch", "--mode", "replicated-job", "--replicas", "3", "--max-concurrent", "2",
		"--depends-on", "agent", "--restart-condition", "none", "busybox:latest", "true")
	s.Eventually("the job to report its paused dependency", recoveryTimeout, func() error {
		if out := by.MustMuster("service", "ps", "--no-trunc", "batch"); !strings.Contains(out, "waiting for agent to be started: it is paused") {
			return errors.New(out)
		}
		return nil
	})
	by.MustMuster("service", "resume", "-q", "agent")
	by.MustMuster("service", "wait", "-q", "batch")
	if r := by.Muster("service", "run", "-q", "batch", "--", "sh", "-c", "exit 7"); r.Exit != 7 {
		s.t.Errorf("the run exited with status %d, want 7: %s", r.Exit, r.Stderr)
	}
	by.MustMuster("service", "rm", "batch")
}
