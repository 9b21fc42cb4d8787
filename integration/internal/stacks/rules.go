package stacks

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// gracePeriod is the time that replaced containers have to stop after a command has exited.
const gracePeriod = 15 * time.Second

// check creates the stack, deploys the row's release, and applies the rules.
func (s *stack) check() {
	s.expectOutcome(s.deploy(firstRelease).wait(), firstRelease)
	s.startVisitors()
	defer func() {
		if err := s.journal.history().check(); err != nil {
			s.t.Error(err)
		}
	}()
	switch s.row.Meanwhile {
	case DeployAtOnce:
		s.deployTwiceAtOnce()
	case DeployDuringMigration, FixDuringMigration, DeployDuringRollout:
		s.deployTwice()
	case LeaderCrashDuringMigration, LeaderCrashDuringRollout, LeaderPowerCutDuringRollout:
		s.deployAndLoseLeader()
	default:
		s.expectOutcome(s.deploy(s.row.release()).wait(), s.row.release(), firstRelease)
	}
}

// expectOutcome checks a deploy that has just exited. earlier are the releases that were deployed before it.
func (s *stack) expectOutcome(result nodes.Result, target release, earlier ...release) {
	s.t.Helper()
	if want := s.row.statuses(target.fault); !slices.Contains(want, result.Exit) {
		s.t.Errorf("the deploy exited with %d, want one of %d", result.Exit, want)
	}
	if result.Exit == 0 {
		s.expectComplete("the deploy", target)
	} else {
		s.expectRecovery(result, target, earlier)
	}
}

// expectRecovery checks the output of a deploy that has failed, and undoes the deploy.
func (s *stack) expectRecovery(result nodes.Result, target release, earlier []release) {
	s.t.Helper()
	r, err := parseReport(s.name, result.Stderr)
	if err != nil { // the remaining rules are still worth checking
		s.t.Error(err)
		r = report{partly: true, undo: []string{"stack", "rollback", s.name}}
	} else {
		s.expectTrueReport(r, result.Stderr, target, earlier)
	}
	s.expectContained(target, earlier)
	if !r.partly {
		s.awaitOneOf("nothing of the new version to remain", earlier)
	}
	if s.row.Scales {
		s.expectScalable()
	}
	if r.undo == nil {
		return
	}
	if undone := s.muster(r.undo...); undone.Exit != 0 {
		s.t.Errorf("the undo command exited with %d", undone.Exit)
	}
	s.expectComplete("the undo command", earlier...)
}

// expectComplete checks that a command has not exited before all services ran one of the releases.
func (s *stack) expectComplete(command string, releases ...release) {
	s.t.Helper()
	if running := s.containers(); !running.haveAllOfOne(releases) {
		s.t.Errorf("when %s exited, the stack ran %q", command, running)
	}
	s.awaitOneOf("one version after "+command, releases)
}

// awaitOneOf waits until the stack runs and serves exactly one of the releases.
func (s *stack) awaitOneOf(description string, releases []release) {
	s.t.Helper()
	nodes.Eventually(s.t, description, gracePeriod, func() error {
		running := s.containers()
		for _, r := range releases {
			if running.haveOnly(r) {
				return s.checkSite(r)
			}
		}
		return fmt.Errorf("the stack runs %q", running)
	})
}

func (s *stack) expectTrueReport(r report, stderr string, target release, earlier []release) {
	s.t.Helper()
	culprit := target.fault.part
	isBlamed := r.services[culprit].failed || strings.Contains(stderr, fmt.Sprintf("muster: service %s_%s:", s.name, culprit))
	if culprit != "" && !isBlamed {
		s.t.Errorf("neither the list nor the error blames %s", culprit)
	}
	nodes.Eventually(s.t, "the listed versions", gracePeriod, func() error {
		return r.compare(s.containers(), s.journal.history(), target, earlier)
	})
}

// expectContained checks that the API and the worker run an earlier version if the migration has failed, or if one of
// them was rolled back.
func (s *stack) expectContained(target release, earlier []release) {
	s.t.Helper()
	isCodeFault := target.fault.part == api || target.fault.part == worker
	isContained := target.fault == MigrationFails || isCodeFault && s.row.RollsBack
	if !isContained {
		return
	}
	nodes.Eventually(s.t, "the previous code to serve", gracePeriod, func() error {
		running := s.containers()
		for _, part := range []string{api, worker} {
			if !(state{runs: "previous"}).describes(part, running, target, earlier) {
				return fmt.Errorf("the stack runs %q", running)
			}
		}
		return s.checkSite(earlier...)
	})
}

// expectScalable adds a replica to the API and to the worker. It then removes them, because they would be drift.
func (s *stack) expectScalable() {
	s.t.Helper()
	scale := func(extra int) error {
		args := []string{"service", "scale"}
		for _, part := range []string{api, worker} {
			args = append(args, fmt.Sprintf("%s_%s=%d", s.name, part, replicas[part]+extra))
		}
		if r := s.muster(args...); r.Exit != 0 {
			return fmt.Errorf("%s exited with %d", strings.Join(args, " "), r.Exit)
		}
		return nil
	}
	err := scale(1)
	running := s.containers()
	for _, part := range []string{api, worker} {
		if len(running[part]) <= replicas[part] {
			err = errors.Join(err, fmt.Errorf("after scaling up, %s runs %q", part, running[part]))
		}
	}
	if err := errors.Join(err, scale(0)); err != nil {
		s.t.Error(err)
	}
}
