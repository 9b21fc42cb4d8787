package stacks

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// exposure is how long a blocked migration continues after an interruption, so that a wrong stop would hit it.
const exposure = 5 * time.Second

// twoReleases returns the releases of a row with two deploys.
func (r Row) twoReleases() (first, second release) {
	first, second = r.release(), r.release()
	second.code++
	if r.Meanwhile == FixDuringMigration {
		second.fault = Fault{}
	} else {
		first.fault = Fault{}
	}
	return first, second
}

// deployTwiceAtOnce accepts either order, and the rejection of one deploy.
func (s *stack) deployTwiceAtOnce() {
	s.t.Helper()
	first, second := s.row.twoReleases()
	var succeeded []release
	for r, deploy := range map[release]*command{first: s.deploy(first), second: s.deploy(second)} {
		switch deploy.wait().Exit {
		case 0:
			succeeded = append(succeeded, r)
		case -1:
			s.t.Errorf("the deploy of %s did not end", r.version(api))
		}
	}
	if len(succeeded) == 0 {
		s.t.Fatal("both deploys failed")
	}
	s.expectComplete("the last deploy", succeeded...)
}

// deployTwice starts a second deploy during the first. The first may fail, because it is superseded.
func (s *stack) deployTwice() {
	s.t.Helper()
	first, second := s.row.twoReleases()
	superseded, unblock := s.deployUntilInterruption(first)
	defer unblock()
	deploy := s.deploy(second)
	if s.row.Meanwhile != DeployDuringRollout {
		nodes.Eventually(s.t, "the second deploy to report that it waits", fleet.Converge, func() error {
			if output := deploy.output.String(); !strings.Contains(strings.ToLower(output), "wait") {
				return errors.New(output)
			}
			return nil
		})
		time.Sleep(exposure)
		unblock()
	}
	switch superseded.wait().Exit {
	case 0:
		if running := s.containers(); !running.haveAllOfOne([]release{first, second}) {
			s.t.Errorf("the first deploy exited with 0 while the stack ran %q", running)
		}
	case -1:
		s.t.Error("the first deploy did not end")
	}
	s.expectOutcome(deploy.wait(), second, firstRelease, first)
}

// deployAndLoseLeader keeps the leader down until the deploy has been checked, and undone if it has failed.
func (s *stack) deployAndLoseLeader() {
	s.t.Helper()
	leader := s.cluster.Nodes[1]
	if story.LeaderOf(s.t, s.cluster) != leader {
		if r := s.muster("swarm", "leader", "transfer", leader.Name); r.Exit != 0 {
			s.t.Fatalf("the leadership transfer exited with %d", r.Exit)
		}
	}
	target := s.row.release()
	deploy, unblock := s.deployUntilInterruption(target)
	defer unblock()
	if s.row.Meanwhile == LeaderPowerCutDuringRollout {
		leader.Kill()
	} else {
		leader.KillDaemon()
	}
	s.t.Logf("%s %s is down", time.Now().Format("15:04:05.000"), leader.Name)
	s.lost = leader
	restart := sync.OnceFunc(func() {
		leader.Start()
		s.cluster.AwaitReady(len(s.cluster.Nodes))
		s.lost = nil
	})
	defer restart()
	time.Sleep(exposure)
	unblock()
	result := deploy.wait()
	s.expectOutcome(result, target, firstRelease)
	restart()
	if result.Exit != 0 {
		target = firstRelease
	}
	s.awaitOneOf("one version after the leader's return", []release{target})
}

// deployUntilInterruption starts a deploy, and returns when the moment of the row's interruption has come. If that is
// the migration, it continues until unblock is called.
func (s *stack) deployUntilInterruption(r release) (deploy *command, unblock func()) {
	s.t.Helper()
	part, unblock := api, func() {}
	if strings.HasSuffix(string(s.row.Meanwhile), "during migration") {
		part, unblock = migrate, s.journal.blockMigrations()
	}
	deploy = s.deploy(r)
	nodes.Eventually(s.t, "the new "+part+" to start", fleet.Converge, func() error {
		switch {
		case s.journal.history().latest(part, r) != "":
			return nil
		case deploy.hasExited():
			s.t.Fatalf("the deploy exited before the new %s started", part)
		}
		return errors.New("the journal has no such event")
	})
	return deploy, unblock
}
