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
	rolloutrules "github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
)

// withVariable returns version 1 of the [application], with one more variable in the services of its image.
func withVariable(value string) string {
	return strings.ReplaceAll(application{code: 1}.String(), "command: ", "environment: {FLAG: "+value+"}, command: ")
}

// expectOnlyFirstCode checks that no task of a later version has got a node.
func (s appScene) expectOnlyFirstCode() {
	s.T().Helper()
	for _, name := range []string{"shop_web", "shop_worker"} {
		id := s.Service(name).GetId()
		for st := range s.History() {
			for t := range st.TasksOf(id) {
				c := pod.Main(t.GetSpec())
				isLater := c.GetImage() != "app:1" || strings.Contains(fmt.Sprint(c.GetEnv()), "FLAG=")
				if isLater && t.GetNodeId() != "" {
					s.T().Fatalf("%s got %s with %q at %s", name, c.GetImage(), c.GetEnv(), st.Time)
				}
			}
		}
	}
}

func TestRollbackOfAFailedJobReleasesNoCode(t *testing.T) {
	deploys := func(count int) func(appScene) {
		return func(s appScene) {
			for code := 2; code < 2+count; code++ {
				s.push(code, exitsWithError, works, works)
				s.Run(application{code: code}.String(), deployShop, command.ExitFailure, "")
			}
		}
	}
	update := func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.Run("", "service update -q --image app:2 shop_migrate", command.ExitFailure, "")
		s.Run("", "service update -d --image app:2 shop_web", 0, "")
	}
	for name, release := range map[string]func(appScene){
		"deploy":                            deploys(1),
		"two deploys":                       deploys(2),
		"more deploys than the history has": deploys(rolloutrules.MaxHistory + 2),
		"update":                            update,
		"two updates": func(s appScene) {
			update(s)
			s.push(3, exitsWithError, works, works)
			s.Run("", "service update -q --image app:3 shop_migrate", command.ExitFailure, "")
		},
		"two deploys of a variable": func(s appScene) {
			s.push(1, exitsWithError, works, works)
			s.Run(withVariable("a"), deployShop, command.ExitFailure, "")
			s.Run(withVariable("b"), deployShop, command.ExitFailure, "")
			s.push(1, completes, works, works)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withApplication(t, 1, application{}, func(s appScene) {
				release(s)
				s.Run("", "service rollback -q shop_migrate", 0, "")
				time.Sleep(time.Minute)
				s.Run("", "service run -q shop_migrate", 0, "")
				time.Sleep(time.Minute)
				s.expectOnlyFirstCode()
			})
		})
	}
}

// Docker's clients name the previous spec as the target, even if it has failed.
func TestRollbackOfAJobToAFailedVersionReleasesNoCode(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		deploy := func(code int) {
			s.push(code, exitsWithError, works, works)
			s.Run(application{code: code}.String(), deployShop+" --on-drift overwrite", command.ExitFailure, "")
		}
		deploy(2)
		s.Run("", "service update -d --env-add X=1 shop_web", 0, "")
		deploy(3)
		s.Run("", "service rollback -q --to 2 shop_migrate", 0, "not rolled back, because the job never completed that version")
		time.Sleep(time.Minute)
		s.Run("", "findings", 0, "stack shop is partly deployed")
		s.ExpectNo("findings", "partly rolled back")

		deploy(4)
		s.Run("", "service rollback -q shop_migrate", 0, "")
		time.Sleep(time.Minute)
		s.expectJobImage("shop_migrate", "app:1")
		s.expectOnlyFirstCode()
	})
}

func TestServicesFollowAJobToAVersionThatWasCorrected(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.Run(application{code: 2}.String(), deployShop, command.ExitFailure, "")
		s.push(2, completes, works, works)
		s.Run(strings.Replace(application{code: 2}.String(), "command: migrate", "command: migrate up", 1), deployShop, 0, "")
		s.push(3, completes, works, works)
		s.Run(application{code: 3}.String(), deployShop, 0, "")
		s.Run("", "service rollback -q shop_migrate", 0, "")
		time.Sleep(time.Minute)
		s.expectServing("app:2", "web", "worker")
	})
}

func TestRollbackOfAJobBlocksNoRestartedService(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.push(3, exitsWithError, works, works)
		s.Run("", "service update -q --image app:2 shop_migrate", command.ExitFailure, "")
		s.Run("", "service restart -q shop_web", 0, "")
		s.Run("", "service update -q --image app:3 shop_migrate", command.ExitFailure, "")
		s.Run("", "service rollback -q shop_migrate", 0, "")
		s.Run("", "service restart -q --timeout 1m shop_web", 0, "")
	})
}

func TestServiceFollowsAJobToTheImageOfAnInterruptedUpdate(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, completes, works, works)
		s.push(3, exitsWithError, works, works)
		s.Run("", "service update -q --image app:2 shop_migrate", 0, "")
		s.Run("", "service update -d --image app:2 shop_web", 0, "")
		s.Run(application{code: 3}.String(), deployShop+" --on-drift overwrite", command.ExitFailure, "")
		s.Run("", "service rollback -q shop_migrate", 0, "")
		time.Sleep(time.Minute)
		s.expectServing("app:2", "web")
	})
}

func (s appScene) expectJobImage(name, want string) {
	s.T().Helper()
	if got := pod.Main(s.Service(name).GetSpec().GetTask()).GetImage(); got != want {
		s.T().Errorf("%s has %s, want %s", name, got, want)
	}
}

func TestRollbackSkipsAFailedVersionOfAGlobalJob(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		const file = `services: {migrate: {image: "app:%d", deploy: {mode: global-job, restart_policy: {condition: none}}}}`
		s.Run("", "stack rm shop", 0, "")
		s.Run(fmt.Sprintf(file, 1), deployShop, 0, "")
		for code := 2; code <= 3; code++ {
			s.push(code, exitsWithError, works, works)
			s.Run(fmt.Sprintf(file, code), deployShop, command.ExitFailure, "")
		}
		s.Run("", "service rollback -q shop_migrate", 0, "")
		s.expectJobImage("shop_migrate", "app:1")
	})
}

func TestRollbackSkipsAVersionThatFailedBeforeAnUpgrade(t *testing.T) {
	withShop(t, 1, func(images scenario.ImageScene) {
		s := appScene{images}
		s.StopGracefully(s.Nodes["m1"])
		cluster.FoundedWithFormat(s.Nodes["m1"], format.Sixth)
		s.Restart(s.Nodes["m1"])
		time.Sleep(time.Minute)
		s.push(1, completes, works, works)
		s.push(2, exitsWithError, works, works)
		s.push(3, exitsWithError, works, works)
		s.Run(application{code: 1}.String(), deployShop, 0, "")
		s.Run("", "service update -q --image app:2 shop_migrate", command.ExitFailure, "")
		s.Run("", "swarm upgrade --finalize", 0, "")
		s.Run("", "service update -q --image app:3 shop_migrate", command.ExitFailure, "")
		s.Run("", "service rollback -q shop_migrate", 0, "")
		s.expectJobImage("shop_migrate", "app:1")
	})
}

func TestRollbackReturnsToAJobThatFailedAfterItsCompletion(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, completes, works, works)
		s.Run(application{code: 2}.String(), deployShop, 0, "")
		s.push(2, exitsWithError, works, works)
		s.Run("", "service scale -d shop_migrate=2", 0, "")
		s.Eventually("the run has failed", func() bool { return job.Current(s.Service("shop_migrate").GetJob()).GetState() == job.Failed })
		s.push(3, exitsWithError, works, works)
		s.Run("", "service update -q --image app:3 shop_migrate", command.ExitFailure, "")
		s.Run("", "service rollback -q shop_migrate", 0, "")
		s.expectJobImage("shop_migrate", "app:2")
	})
}

func TestStackRollbackReturnsToARevisionWhoseJobWasRestarted(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.Run(application{code: 2}.String(), deployShop, command.ExitFailure, "")
		s.push(2, completes, works, works)
		s.Run("", "service restart -q shop_migrate", 0, "")
		time.Sleep(time.Minute)
		s.push(3, completes, works, works)
		s.Run(application{code: 3}.String(), deployShop, 0, "")
		s.Run("", "stack rollback -q shop", 0, "")
		s.expectServing("app:2", "web", "worker")
	})
}

func expectDatabase(s scenario.ImageScene, pinned string) {
	s.T().Helper()
	db := s.Service("shop_db")
	if got := pod.Image(db.GetSpec().GetTask(), db.GetImages()); got != pinned {
		s.T().Errorf("the database has %s, want %s", got, pinned)
	}
}

// The stack keeps its last good revision, but drops the one that has moved the tag.
func TestStackRollbackAcrossDroppedRevisionsRestoresTheDigest(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		first := pod.Pinned(s.Service("shop_web").GetImages(), "app:1")
		s.PushRelease("second", exitsWithError, works, works)
		database := s.Registry.Push("db:1", "patched")
		s.Run("", "service update -q --image db:1 shop_db", 0, "")
		for n := range stack.MaxRevisions + 2 {
			s.Run(withVariable(fmt.Sprint("v", n)), deployShop, command.ExitFailure, "")
		}
		s.Run("", "stack rollback -q shop", 0, "")
		s.ExpectRelease(first)
		expectDatabase(s.ImageScene, database)
	})
}

func TestStackRollbackSkipsAFailureThatItsServicesHaveForgotten(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.push(3, exitsWithError, works, works)
		second := application{code: 2}.String()
		s.Run(second, deployShop, command.ExitFailure, "")
		s.Run(strings.Replace(second, "  db:", `  front: {image: "web:1"}`+"\n  db:", 1), deployShop, command.ExitFailure, "")
		s.Run(application{code: 3}.String(), deployShop, command.ExitFailure, "")
		for n := range rolloutrules.MaxHistory {
			s.Run("", fmt.Sprintf("service scale -d shop_web=%[1]d shop_worker=%[1]d", 2-n%2), 0, "")
		}
		s.Run("", "stack rollback -q shop", 0, "")
		s.expectOnlyFirstCode()
	})
}

func TestServicesFollowAJobWhoseRestartHasFailed(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(1, exitsWithError, works, works)
		s.Run("", "service restart -q shop_migrate", command.ExitFailure, "")
		for code := 2; code <= 3; code++ {
			s.push(code, completes, works, works)
			s.Run(application{code: code}.String(), deployShop+" --on-drift overwrite", 0, "")
			s.Run("", "service rollback -q shop_migrate", 0, "")
			time.Sleep(time.Minute)
			s.expectServing("app:1", "web", "worker")
		}
	})
}

// Revision 3 has only inherited the image that web has left.
func TestStackRollbackKeepsARevisionAfterARevertedImage(t *testing.T) {
	const file = `services: {db: {image: "db:%d"}, web: {image: "web:1"}, front: {image: "app:1", environment: {V: "%d"}}}`
	withShop(t, 1, func(s scenario.ImageScene) {
		database := s.Registry.Push("db:2", "db 2")
		s.Run(fmt.Sprintf(file, 1, 1), deployShop, 0, "")
		s.Registry.Push("web:1", "second")
		s.Run(fmt.Sprintf(file, 1, 1), deployShop, 0, "")
		s.Run(fmt.Sprintf(file, 2, 1), deployShop, 0, "")
		s.Run("", "service rollback -q shop_web", 0, "")
		s.Run(fmt.Sprintf(file, 2, 2), deployShop+" --resolve-image changed", 0, "")
		for n := range rolloutrules.MaxHistory {
			s.Run("", fmt.Sprint("service scale -d shop_web=", 2-n%2), 0, "")
		}
		s.Run("", "stack rollback -q shop", 0, "")
		expectDatabase(s, database)
	})
}
