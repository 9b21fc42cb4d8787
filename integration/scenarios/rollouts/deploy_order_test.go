package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// application is a deploy of a whole stack. Its worker has the migration's image, but does not depend on it.
type application struct {
	// code and database select the tags of the images.
	code, database int
	// web and worker are further keys of those services.
	web, worker string
}

func (a application) String() string {
	return fmt.Sprintf(`
services:
  db: {image: "db:%[2]d", volumes: ["data:/data"], deploy: {update_config: {failure_action: rollback}}}
  migrate: {image: "app:%[1]d", command: migrate, restart: "no", depends_on: {db: {condition: service_healthy}}}
  web: {image: "app:%[1]d", command: web, depends_on: {migrate: {condition: service_completed_successfully}}, %[3]s}
  worker: {image: "app:%[1]d", command: worker, depends_on: [db], %[4]s}
volumes: {data: {}, uploads: {}}`, a.code, max(a.database, 1), a.web, a.worker)
}

const rollsBack = "deploy: {update_config: {failure_action: rollback}}"

var (
	works         executortest.Behaviour
	longMigration = executortest.Behaviour{ExitAfter: time.Minute}
	exitsSoon     = executortest.Behaviour{ExitAfter: 3 * time.Second}
)

// appScene is a cluster that runs version 1 of an [application].
type appScene struct{ scenario.ImageScene }

func withApplication(t *testing.T, managers int, first application, f func(appScene)) {
	t.Helper()
	withShop(t, managers, func(images scenario.ImageScene) {
		s := appScene{images}
		s.Registry.Push("db:2", "db 2")
		s.push(1, completes, works, works)
		first.code = 1
		s.Run(first.String(), deployShop, 0, "")
		f(s)
	})
}

// push adds a version of the application's image, and scripts its three programs.
func (s appScene) push(code int, migrate, web, worker executortest.Behaviour) {
	pushed := s.Registry.Push(fmt.Sprint("app:", code), fmt.Sprint("code ", code))
	s.ScriptService("shop_migrate", pushed, migrate)
	s.ScriptService("shop_web", pushed, web)
	s.ScriptService("shop_worker", pushed, worker)
}

// expectServing checks that a service of the stack has serving tasks, and that all have one image.
func (s appScene) expectServing(image string, services ...string) {
	s.T().Helper()
	for _, name := range services {
		tasks := s.Serving("shop_" + name)
		if len(tasks) == 0 {
			s.T().Errorf("%s has no serving task", name)
		}
		for _, t := range tasks {
			if got := pod.Main(t.GetSpec()).GetImage(); got != image {
				s.T().Errorf("%s runs %s, want %s", name, got, image)
			}
		}
	}
}

// firstTaskAt returns when a service's first task with an image got a node. It is the zero time if none did.
func (s appScene) firstTaskAt(service, image string) time.Time {
	id := s.Service("shop_" + service).GetId()
	for st := range s.History() {
		for t := range st.TasksOf(id) {
			if t.GetNodeId() != "" && pod.Main(t.GetSpec()).GetImage() == image {
				return st.Time
			}
		}
	}
	return time.Time{}
}

// expectAfterMigration checks that the services got an image only after the migration's current run.
func (s appScene) expectAfterMigration(image string, services ...string) {
	s.T().Helper()
	run := job.Current(s.Service("shop_migrate").GetJob())
	for _, name := range services {
		if at := s.firstTaskAt(name, image); run.GetState() != job.Completed || at.Before(run.GetEndedAt().AsTime()) {
			s.T().Errorf("%s got %s at %s, but the migration's run is %v", name, image, at, run)
		}
	}
}

func (s appScene) expectNever(image string, services ...string) {
	s.T().Helper()
	for _, name := range services {
		if at := s.firstTaskAt(name, image); !at.IsZero() {
			s.T().Errorf("%s got %s at %s", name, image, at)
		}
	}
}

func TestDeployUpdatesTheDatabaseThenMigratesThenStartsTheCode(t *testing.T) {
	withApplication(t, 3, application{}, func(s appScene) {
		s.expectAfterMigration("app:1", "web", "worker")
		s.push(2, longMigration, works, works)
		s.Run(application{code: 2, database: 2}.String(), deployShop+" --detach", 0, "")
		time.Sleep(time.Second)
		s.TransferLeadership(s.Ctx)
		s.Run(application{code: 2, database: 2}.String(), deployShop, 0, "nothing changed")
		if updated := s.Service("shop_db").GetUpdate().GetCompletedAt().AsTime(); s.firstTaskAt("migrate", "app:2").Before(updated) {
			t.Errorf("the migration started before the database's update ended at %s", updated)
		}
		s.expectAfterMigration("app:2", "web", "worker")
		s.expectServing("app:2", "web", "worker")
	})
}

// The migration does not change, so only the chain of dependencies connects the two services.
func TestServiceWaitsForAnIndirectDependency(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.Run(application{code: 1, database: 2, web: "environment: {A: b}"}.String(), deployShop, 0, "")
		updated := s.Service("shop_db").GetUpdate().GetCompletedAt().AsTime()
		if created := s.Serving("shop_web")[0].GetCreatedAt().AsTime(); created.Before(updated) {
			t.Errorf("web was replaced at %s, before the database's update ended at %s", created, updated)
		}
	})
}

func TestImageUpdateHasTheOrderOfADeploy(t *testing.T) {
	withMigratingShop(t, 1, func(s scenario.ImageScene) {
		s.PushRelease("second", longMigration, works, works)
		s.Run("", "service update-image -q shop_web", 0, "")
		ended := job.Current(s.Service("shop_migrate").GetJob()).GetEndedAt().AsTime()
		if created := s.Serving("shop_worker")[0].GetCreatedAt().AsTime(); created.Before(ended) {
			t.Errorf("the worker was replaced at %s, before the migration ended at %s", created, ended)
		}
	})
}

func TestUnrelatedServicesUpdateAtTheSameTime(t *testing.T) {
	const file = `
services:
  db: {image: "db:1", environment: {V: "%[1]d"}}
  web: {image: "web:1", environment: {V: "%[1]d"}}
  report: {image: "app:1", environment: {V: "%[1]d"}, deploy: {mode: replicated-job}}`
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Script(s.First, longMigration)
		s.Run(fmt.Sprintf(file, 1), deployShop, 0, "")
		began := time.Now()
		s.Run(fmt.Sprintf(file, 2), deployShop, 0, "")
		for _, name := range []string{"shop_db", "shop_web"} {
			if delay := s.Serving(name)[0].GetCreatedAt().AsTime().Sub(began); delay > time.Second {
				t.Errorf("%s has waited for %s", name, delay)
			}
		}
	})
}

// In each stack, the job ends only once a service with its own image serves.
func TestJobThatNeedsAServiceWithItsImageDoesNotDeadlock(t *testing.T) {
	for name, keys := range map[string]string{"it polls": "", "it declares one of them": "depends_on: [a]"} {
		t.Run(name, func(t *testing.T) {
			file := `{services: {a: {image: "app:1"}, b: {image: "app:1"}, init: {image: "app:1", deploy: {mode: replicated-job}, ` + keys + `}}}`
			withShop(t, 1, func(s scenario.ImageScene) {
				s.Run(file, deployShop+" --detach", 0, "")
				s.Within(10*time.Second, "both services serve", func() bool { return len(s.Serving("shop_a"))+len(s.Serving("shop_b")) == 2 })
			})
		})
	}
}

func TestFailedMigrationLeavesAStackThatScalesAndHeals(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.Run(application{code: 2}.String(), deployShop, command.ExitFailure, "")
		s.Run("", "service why shop_worker", command.ExitTimeout, "waiting for shop_migrate to be completed: its run 2 failed")
		for _, replicas := range []int{3, 0, 2} {
			s.Run("", fmt.Sprintf("service scale -q --timeout 1m shop_web=%[1]d shop_worker=%[1]d", replicas), 0, "")
		}
		s.Nodes["m1"].Runtime.End(s.Serving("shop_web")[0].GetId(), executor.Exit{Code: 1})
		time.Sleep(time.Second)
		s.Eventually("web has healed", func() bool { return len(s.Serving("shop_web")) == 2 })
		s.expectServing("app:1", "web", "worker")
		s.expectNever("app:2", "web", "worker")

		s.push(2, completes, works, works)
		s.Run(application{code: 2}.String(), deployShop+" --on-drift keep", 0, "Retrying job shop_migrate")
		s.expectAfterMigration("app:2", "web", "worker")
	})
}

func TestUnchangedServiceScalesAndRestartsAfterItsJobHasFailed(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.Run("", "service update -q --image app:2 shop_migrate", command.ExitFailure, "")
		s.Run("", "service scale -q --timeout 1m shop_web=2", 0, "")
		s.Run("", "service restart -q --timeout 1m shop_web", 0, "")
	})
}

func TestFirstDeployStartsNoCodeWithoutItsMigration(t *testing.T) {
	withShop(t, 1, func(images scenario.ImageScene) {
		s := appScene{images}
		for code := 1; code <= 2; code++ {
			s.push(code, exitsWithError, works, works)
			s.Run(application{code: code}.String(), deployShop, command.ExitFailure, "stack shop is partly deployed")
			s.Run("", "service scale -d shop_worker=2", 0, "")
			time.Sleep(time.Minute)
			s.expectNever(fmt.Sprint("app:", code), "web", "worker")
			s.Run("", "service scale -d shop_worker=1", 0, "")
		}
		s.expectNever("app:1", "web", "worker")
	})
}

func TestFailedDatabaseStopsTheRestOfTheDeploy(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, completes, works, works)
		s.Script(s.Registry.Push("db:2", "broken"), cannotStart)
		s.Run(application{code: 2, database: 2}.String(), deployShop, command.ExitRolledBack, "")
		time.Sleep(time.Minute)
		s.expectNever("app:2", "migrate", "web", "worker")
		s.Run("", "service why shop_worker", command.ExitTimeout, "waiting for shop_db to be updated: it was rolled back")
		time.Sleep(time.Hour)
		s.Run("", "findings", 0, "stack shop is partly deployed")

		s.Run(application{code: 2}.String(), deployShop, 0, "")
		s.expectAfterMigration("app:2", "web", "worker")
		s.ExpectNo("findings", "version-split")
	})
}

func TestIgnoreOrder(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.Run("", "service resume --ignore-order shop_worker", command.ExitFailure, "waits for no other service")
		s.push(2, exitsWithError, works, works)
		s.Run(application{code: 2}.String(), deployShop, command.ExitFailure, "")
		s.Run("", "service resume --ignore-order --ignore-guards shop_worker", command.ExitMisuse, "cannot be combined")
		s.Run("", "service resume -q --ignore-order shop_worker", 0, "")
		s.expectServing("app:2", "worker")
		s.expectServing("app:1", "web")
	})
}

func TestDeployOutlastsALongMigration(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, executortest.Behaviour{ExitAfter: 40 * time.Minute}, works, works)
		s.Run(application{code: 2}.String(), deployShop, 0, "")
	})
}

func TestSecondDeployWaitsForARunningJob(t *testing.T) {
	for name, second := range map[string]application{"code": {code: 3}, "database": {code: 2, database: 2}} {
		t.Run(name, func(t *testing.T) {
			withApplication(t, 1, application{}, func(s appScene) {
				s.push(2, longMigration, works, works)
				s.push(3, completes, works, works)
				s.Run(application{code: 2}.String(), deployShop+" --detach", 0, "")
				time.Sleep(10 * time.Second)
				s.Run(second.String(), "stack deploy --plan -c - shop", 0, "job shop_migrate is still running")
				s.Run(second.String(), deployShop+" --timeout 5s", command.ExitTimeout, "the stack was not changed")
				s.Run(second.String(), deployShop, 0, "waiting for the running job shop_migrate")
				run := job.Find(s.Service("shop_migrate").GetJob(), 2)
				if at := s.firstTaskAt("db", "db:2"); run.GetState() != job.Completed || !at.IsZero() && at.Before(run.GetEndedAt().AsTime()) {
					t.Errorf("the first migration is %v, and the database was replaced at %s", run, at)
				}
				s.expectServing(fmt.Sprint("app:", second.code), "web", "worker")
			})
		})
	}
}

func TestJobThatNeverSucceedsBlocksNoFix(t *testing.T) {
	for name, row := range map[string]struct {
		broken       executortest.Behaviour
		command, out string
	}{
		"it keeps failing":       {exitsWithError, deployShop + " --timeout 2m", ""},
		"it hangs":               {works, deployShop + " --interrupt-jobs", "is interrupted"},
		"it hangs, and rollback": {works, "stack rollback -q shop", "is interrupted"},
	} {
		t.Run(name, func(t *testing.T) {
			withApplication(t, 1, application{}, func(s appScene) {
				retrying := func(code int) string {
					return strings.Replace(application{code: code}.String(), `restart: "no",`, "", 1)
				}
				s.push(2, row.broken, works, works)
				s.push(3, completes, works, works)
				s.Run(retrying(2), deployShop+" --detach", 0, "")
				time.Sleep(2 * time.Second)
				s.Run(retrying(3), row.command, 0, row.out)
				s.expectNever("app:2", "web", "worker")
			})
		})
	}
}

// Managers of format 6 could not apply prerequisites, but the leader alone decides to spare a job.
func TestDeployDuringAnUpgrade(t *testing.T) {
	withShop(t, 1, func(images scenario.ImageScene) {
		s := appScene{images}
		s.StopGracefully(s.Nodes["m1"])
		cluster.FoundedWithFormat(s.Nodes["m1"], format.Sixth)
		s.Restart(s.Nodes["m1"])
		time.Sleep(time.Minute)
		s.push(1, longMigration, works, works)
		s.push(2, completes, works, works)
		s.Run(application{code: 1}.String(), deployShop+" --detach", 0, "")
		time.Sleep(10 * time.Second)
		s.Run(application{code: 2}.String(), deployShop, 0, "waiting for the running job")
		s.expectServing("app:2", "web", "worker")
	})
}

func TestServicesOfOneBuildWaitForItsJob(t *testing.T) {
	const file = `
services:
  migrate: {build: {context: ., target: tools}, image: "app:%[1]d", deploy: {mode: replicated-job}}
  worker: {build: ., image: "web:%[1]d"}`
	withShop(t, 1, func(images scenario.ImageScene) {
		s := appScene{images}
		s.Registry.Push("web:2", "web 2")
		for code := 1; code <= 2; code++ {
			s.push(code, longMigration, works, works)
			s.Run(fmt.Sprintf(file, code), deployShop, 0, "")
		}
		s.expectAfterMigration("web:2", "worker")
	})
}

func TestStackScalesWhileTheUpdateOfItsDatabaseIsPaused(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.Script(s.Registry.Push("db:2", "broken"), cannotStart)
		file := strings.Replace(application{code: 1, database: 2}.String(), "failure_action: rollback", "failure_action: pause", 1)
		s.Run(file, deployShop, command.ExitPaused, "")
		s.Run("", "service scale -q --timeout 1m shop_worker=2", 0, "")
	})
}

func TestImageUpdateContinuesNoFailedDeploy(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, completes, works, works)
		s.Script(s.Registry.Push("db:2", "broken"), cannotStart)
		other := `  blog: {image: "web:1", x-muster: {image_updates: {mode: notify}}}` + "\nvolumes: {data"
		s.Run(strings.Replace(application{code: 2, database: 2}.String(), "volumes: {data", other, 1), deployShop, command.ExitRolledBack, "")
		s.Registry.Push("web:1", "new blog")
		s.Run("", "service update-image -q shop_blog", 0, "")
		time.Sleep(time.Minute)
		s.expectNever("app:2", "migrate", "web", "worker")
	})
}

func TestNewServiceThatWaitsForARolledBackOneIsAStoppedDeploy(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		const first = `services: {db: {image: "db:%d", ` + rollsBack + `}%s}`
		s.Run(fmt.Sprintf(first, 1, ""), "stack deploy -q -c - blog", 0, "")
		s.Script(s.Registry.Push("db:2", "broken"), cannotStart)
		s.Run(fmt.Sprintf(first, 2, `, web: {image: "app:1", depends_on: [db]}`), "stack deploy -q -c - blog", command.ExitRolledBack, "")
		time.Sleep(time.Minute)
		s.Run("", "findings", 0, "stack blog is partly deployed")
		s.Run("", "stack rollback -q blog", 0, "")
		s.ExpectNo("findings", "version-split")
	})
}

func TestRestartAfterAFailedJobIsNoStoppedDeploy(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.Run("", "service update -q --image app:2 shop_migrate", command.ExitFailure, "")
		s.Run("", "service restart -q shop_web", 0, "")
		s.Run("", "service rollback -q shop_migrate", 0, "")
		time.Sleep(time.Minute)
		s.ExpectNo("findings", "version-split")
	})
}
