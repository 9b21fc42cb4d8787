package rollouts

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/pod"
)

// deployFails checks the status of a deploy, and that its output has the given lines, in which a space stands for any number.
func (s appScene) deployFails(a application, status int, lines ...string) {
	s.T().Helper()
	out := s.Leader().MusterWith(s.Ctx, a.String(), strings.Fields(deployShop)...)
	got := regexp.MustCompile(`@[0-9a-f]{12}`).ReplaceAllString(regexp.MustCompile(` +`).ReplaceAllString(out.Err, " "), "")
	if out.Status != status || !strings.Contains(got, strings.Join(lines, "\n")+"\n") {
		s.T().Errorf("got status %d, want %d and\n%s\nin\n%s", out.Status, status, strings.Join(lines, "\n"), out.Err)
	}
}

func TestHalfwayDeployPrintsWhatRunsWhere(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.deployFails(application{code: 2, database: 2}, command.ExitFailure,
			"stack shop is partly deployed:",
			" SERVICE RUNS",
			" shop_db new",
			" shop_migrate new, failed",
			" shop_web previous (app:1; the new version is waiting)",
			" shop_worker previous (app:1; the new version is waiting)",
			`to undo the deploy, run "muster stack rollback shop"`)
		s.Run("", "stack services shop", 0, "1/1 (update waiting)")
		s.Run("", "stack rollback -q shop", 0, "")
		s.expectServing("app:1", "web", "worker")
		s.expectServing("db:1", "db")
		s.expectNever("app:2", "web", "worker")
	})
}

func TestHalfwayDeployPrintsWhatIsMissing(t *testing.T) {
	const replicas = "deploy: {replicas: 2}"
	withApplication(t, 1, application{web: replicas}, func(s appScene) {
		s.push(2, completes, cannotStart, cannotStart)
		s.deployFails(application{code: 2, web: replicas}, command.ExitPaused,
			" shop_web 0 of 2 new, 1 of 2 previous, failed (app:1)",
			" shop_worker 0 of 1 new, 0 of 1 previous, failed (no task is running)")
		withoutWorker := regexp.MustCompile(`  worker:.*\n`).ReplaceAllString(application{code: 2, web: replicas}.String(), "")
		s.Run(withoutWorker, deployShop+" --prune", command.ExitPaused, "shop_worker    removed")
	})
}

func TestServicesOfADeployRollBackTogether(t *testing.T) {
	withApplication(t, 3, application{web: rollsBack}, func(s appScene) {
		s.push(2, completes, cannotStart, works)
		broken := application{code: 2, web: rollsBack, worker: "environment: {QUEUE: second}"}
		s.deployFails(broken, command.ExitRolledBack,
			"stack shop runs its previous version:",
			" SERVICE RUNS",
			" shop_db unchanged",
			" shop_migrate previous (app:1; the new version has run, and its changes to data remain)",
			" shop_web previous (app:1)",
			" shop_worker previous (app:1)")
		s.expectServing("app:1", "web", "worker")
		if env := pod.Main(s.Serving("shop_worker")[0].GetSpec()).GetEnv(); len(env) > 0 {
			t.Errorf("the previous code has the new settings %v", env)
		}

		s.push(2, completes, works, works)
		s.Run(broken.String(), deployShop, 0, "") // the rollbacks are no drift
		s.expectServing("app:2", "web", "worker")
	})
}

func TestRollbackSpansEarlierFailedDeploys(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, completes, cannotStart, works)
		s.push(3, completes, cannotStart, works)
		s.deployFails(application{code: 2}, command.ExitPaused, " shop_worker new")
		s.deployFails(application{code: 3, web: rollsBack}, command.ExitRolledBack, " shop_worker previous (app:1)")
		s.expectServing("app:1", "web", "worker")
	})
}

func TestServiceWithAVolumeStaysWhenAnotherFails(t *testing.T) {
	a := application{web: rollsBack, worker: `volumes: ["uploads:/uploads"]`}
	withApplication(t, 1, a, func(s appScene) {
		s.push(2, completes, exitsSoon, works)
		a.code = 2
		s.deployFails(a, command.ExitRolledBack, " shop_web previous (app:1)", " shop_worker new", `to undo the deploy, run "muster stack rollback shop"`)
		time.Sleep(10 * time.Minute)
		s.expectServing("app:2", "worker")
		s.Run("", "findings", 0, "stack shop is partly rolled back: shop_worker runs app:2")
		s.Run("", "stack rollback -q shop", 0, "")
		s.expectServing("app:1", "web", "worker")
		time.Sleep(10 * time.Minute)
		s.ExpectNo("findings", "partly rolled back")
	})
}

func TestOnlyServicesThatChangedTogetherRollBackTogether(t *testing.T) {
	const setting = "environment: {A: b}"
	for name, row := range map[string]struct {
		before    application
		variables int
	}{
		"one deploy":  {application{}, 0},
		"two deploys": {application{worker: setting}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withApplication(t, 1, row.before, func(s appScene) {
				s.Run(application{code: 1, web: setting, worker: setting}.String(), deployShop, 0, "")
				s.Run("", "service rollback -q shop_web", 0, "")
				time.Sleep(time.Minute)
				if env := pod.Main(s.Serving("shop_worker")[0].GetSpec()).GetEnv(); len(env) != row.variables {
					t.Errorf("the worker has the variables %v, want %d", env, row.variables)
				}
			})
		})
	}
}

func TestManualRollbackTakesTheImageGroupAlong(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, completes, works, works)
		s.Run(application{code: 2}.String(), deployShop, 0, "")
		s.Run("", "service scale -q shop_worker=2", 0, "")
		s.Run("", "stack restart -q shop", 0, "")
		s.Run("", "service rollback -q shop_web", 0, "are rolled back too: shop_migrate, shop_worker")
		time.Sleep(time.Minute)
		s.expectServing("app:1", "web", "worker")
		if n := len(s.Serving("shop_worker")); n != 2 {
			t.Errorf("the worker has %d replicas, want 2", n)
		}
	})
}

func TestRollbackChangesNoServiceOutsideTheScope(t *testing.T) {
	const file = `{services: {web: {image: "app:1", network_mode: none}, worker: {image: "app:1", network_mode: none}}}`
	withShop(t, 1, func(images scenario.ImageScene) {
		s := appScene{images}
		s.push(2, completes, works, works)
		s.Run(file, deployShop, 0, "")
		s.Run(strings.ReplaceAll(file, "app:1", "app:2"), deployShop, 0, "")
		user := scenario.ConnectUser(s.Ctx, s.Cluster, "web-team", "deployer,name=shop_web")
		defer user.Close()
		user.Expect(s.Ctx, `RollbackService service:"shop_web"`, "other services with the same image keep their version")
		time.Sleep(time.Minute)
		s.expectServing("app:1", "web")
		s.expectServing("app:2", "worker")
	})
}

func TestRollbackOfAJobNeedsNoRightToItsDependents(t *testing.T) {
	withShop(t, 1, func(images scenario.ImageScene) {
		s := appScene{images}
		s.push(1, completes, works, works)
		s.push(2, exitsWithError, works, works)
		s.Run("", "service create -q --name shop_migrate --mode replicated-job --restart-condition none app:1", 0, "")
		s.Run("", "service create -q --name shop_web --depends-on shop_migrate:completed app:1", 0, "")
		s.Run("", "service update -q --image app:2 shop_migrate", command.ExitFailure, "")
		s.Run("", "service update -d --image app:2 shop_web", 0, "")
		user := scenario.ConnectUser(s.Ctx, s.Cluster, "data-team", "deployer,name=shop_migrate")
		defer user.Close()
		user.Expect(s.Ctx, `RollbackService service:"shop_migrate"`, scenario.Succeeds)
		time.Sleep(time.Minute)
		s.expectNever("app:2", "web")
	})
}
