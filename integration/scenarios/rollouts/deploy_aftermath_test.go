package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/worker/executor"
)

// with returns the application's file with one more service.
func (a application) with(service string) string {
	return strings.Replace(a.String(), "services:\n", "services:\n  "+service+"\n", 1)
}

const afterMigration = "depends_on: {migrate: {condition: service_completed_successfully}}"

func scheduledBackup(image string) string {
	return fmt.Sprintf(`backup: {image: %q, deploy: {mode: replicated-job}, x-muster: {job: {schedule: "@hourly"}}, %s}`, image, afterMigration)
}

// expectScheduledRun checks that the next run of the backup completes.
func (s appScene) expectScheduledRun() {
	s.T().Helper()
	began := time.Now()
	s.Within(2*time.Hour, "a backup has completed", func() bool {
		time.Sleep(time.Minute)
		run := job.Current(s.Service("shop_backup").GetJob())
		return run.GetState() == job.Completed && run.GetEndedAt().AsTime().After(began)
	})
}

func TestScheduledJobRunsAfterAFailedMigrationIsUndone(t *testing.T) {
	for _, undo := range []string{"stack rollback -q shop", "service rollback -q shop_backup"} {
		t.Run(undo, func(t *testing.T) {
			withApplication(t, 1, application{}, func(s appScene) {
				s.ScriptService("shop_backup", s.Registry.Push("app:1", "code 1"), completes)
				s.Run(application{code: 1}.with(scheduledBackup("app:1")), deployShop, 0, "")
				s.push(2, exitsWithError, works, works)
				s.Run(application{code: 2}.with(scheduledBackup("app:2")), deployShop, command.ExitFailure, "")
				s.Run("", undo, 0, "")
				s.expectScheduledRun()
			})
		})
	}
}

func TestDeployDoesNotHoldAnUnchangedScheduledJob(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		tool := s.Registry.Push("web:1", "backup")
		s.Script(tool, exitsWithError)
		backup := strings.Replace(scheduledBackup("web:1"), "{mode: replicated-job}", "{mode: replicated-job, restart_policy: {condition: none}}", 1)
		s.Run(application{code: 1}.with(backup), deployShop, 0, "")
		s.Run("", "service run -q shop_backup", command.ExitFailure, "")
		s.Script(tool, completes)
		s.push(2, exitsWithError, works, works)
		s.Run(application{code: 2}.with(backup), deployShop, command.ExitFailure, "")
		s.Run("", "stack rollback -q shop", 0, "")
		s.expectScheduledRun()
	})
}

func TestServiceThatARollbackRecreatesWaitsForNothing(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.Run(application{code: 1}.with(`api: {image: "web:1", `+afterMigration+`}`), deployShop, 0, "")
		s.push(2, exitsWithError, works, works)
		s.Run(application{code: 2}.String(), deployShop+" --prune", command.ExitFailure, "")
		s.Run("", "stack rollback -q shop", 0, "")
		s.Run("", "service restart -q --timeout 1m shop_api", 0, "")
	})
}

func TestFailedJobHoldsOnlyItsOwnRelease(t *testing.T) {
	seed := func(code int) string {
		return fmt.Sprintf(`seed: {image: "app:%d", deploy: {mode: replicated-job, restart_policy: {condition: none}}}`, code)
	}
	t.Run("the file drops the job", func(t *testing.T) {
		withApplication(t, 1, application{}, func(s appScene) {
			s.push(2, completes, works, works)
			s.ScriptService("shop_seed", s.Registry.Push("app:2", "code 2"), exitsWithError)
			s.Run(application{code: 2}.with(seed(2)), deployShop, command.ExitFailure, "")
			s.Run(application{code: 2}.String(), deployShop+" --timeout 2m", 0, "")
			s.expectServing("app:2", "web", "worker")
		})
	})
	t.Run("a service that has the image gets a setting", func(t *testing.T) {
		withApplication(t, 1, application{}, func(s appScene) {
			s.ScriptService("shop_seed", s.Registry.Push("app:1", "code 1"), exitsWithError)
			s.Run(application{code: 1}.with(seed(1)), deployShop, command.ExitFailure, "")
			before := s.Serving("shop_worker")[0].GetId()
			s.Run(application{code: 1, worker: "environment: {A: b}"}.with(seed(1)), deployShop, command.ExitFailure, "")
			if s.Serving("shop_worker")[0].GetId() == before {
				t.Error("the worker was not updated")
			}
		})
	})
}

// The worker cannot return to a port that another service has taken.
func TestServiceThatCannotRollBackHoldsNoOther(t *testing.T) {
	const published = `ports: ["8080:80"]`
	withApplication(t, 1, application{web: rollsBack, worker: published}, func(s appScene) {
		s.push(2, completes, cannotStart, works)
		began := time.Now()
		file := application{code: 2, web: rollsBack}.with(`z: {image: "web:1", ` + published + `}`)
		s.Run(file, deployShop, command.ExitRolledBack, "stack shop is partly deployed")
		if took := time.Since(began); took > 5*time.Minute {
			t.Errorf("the deploy took %s", took)
		}
		s.Run("", "service inspect shop_migrate", 0, "app:1")
		s.Run("", "findings", 0, "shop_worker")
	})
}

func TestUndoCommandIsThatOfTheDeploy(t *testing.T) {
	expectNoUndo := func(s appScene, a application, status int) {
		out := s.Leader().MusterWith(s.Ctx, a.String(), strings.Fields(deployShop+" --timeout 2m")...)
		if out.Status != status || strings.Contains(out.Err, "to undo the deploy") {
			s.T().Errorf("got status %d, want %d and no undo command in\n%s", out.Status, status, out.Err)
		}
	}
	t.Run("nothing has changed", func(t *testing.T) {
		withApplication(t, 1, application{}, func(s appScene) {
			s.push(1, completes, cannotStart, works)
			s.Nodes["m1"].Runtime.End(s.Serving("shop_web")[0].GetId(), executor.Exit{Code: 1})
			time.Sleep(time.Minute)
			expectNoUndo(s, application{code: 1}, command.ExitTimeout)
		})
	})
	t.Run("superseded", func(t *testing.T) {
		withApplication(t, 1, application{}, func(s appScene) {
			s.push(2, longMigration, works, works)
			s.push(3, completes, works, works)
			done := make(chan struct{})
			go func() {
				defer close(done)
				expectNoUndo(s, application{code: 2}, command.ExitFailure)
			}()
			time.Sleep(10 * time.Second)
			s.Run(application{code: 3}.String(), deployShop, 0, "")
			<-done
		})
	})
}

// The second deploy is written when the first one's migration has ended, and its services have begun to stop their tasks.
func TestQueuedDeployLeavesNoServiceDown(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, longMigration, works, works)
		s.push(3, exitsWithError, works, works)
		s.Run(application{code: 2}.String(), deployShop+" --detach", 0, "")
		time.Sleep(10 * time.Second)
		s.Run(application{code: 3}.String(), deployShop, command.ExitFailure, "")
		s.Within(time.Minute, "both services serve", func() bool { return len(s.Serving("shop_web"))+len(s.Serving("shop_worker")) == 2 })
		s.expectNever("app:3", "web", "worker")
	})
}

func TestDeployReleasesNoCodeWhoseMigrationWasRolledBack(t *testing.T) {
	const file = `
services:
  migrate: {image: "app:%[1]d", restart: "no"}
  web: {image: "web:%[1]d", environment: {A: %[2]s}, ` + afterMigration + `}`
	withShop(t, 1, func(images scenario.ImageScene) {
		s := appScene{images}
		s.Registry.Push("web:2", "web 2")
		s.push(1, completes, works, works)
		s.push(2, exitsWithError, works, works)
		s.push(3, completes, works, works)
		s.Run(fmt.Sprintf(file, 1, "a"), deployShop, 0, "")
		s.Run(fmt.Sprintf(file, 2, "a"), deployShop, command.ExitFailure, "")
		s.Run("", "service rollback -q shop_migrate", 0, "")
		s.Run(fmt.Sprintf(file, 2, "b"), deployShop+" --on-drift keep --timeout 1m", command.ExitTimeout, "it was rolled back")
		s.expectNever("web:2", "web")
		s.Run(strings.Replace(fmt.Sprintf(file, 2, "b"), "app:2", "app:3", 1), deployShop+" --on-drift overwrite", 0, "")
		s.expectServing("web:2", "web")
	})
}
