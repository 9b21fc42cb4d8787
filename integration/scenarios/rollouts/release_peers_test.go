package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/worker/executor/executortest"
)

func withMigratingShop(t *testing.T, managers int, f func(scenario.ImageScene)) {
	t.Helper()
	withShop(t, managers, func(s scenario.ImageScene) {
		s.First = s.PushRelease("first", completes, executortest.Behaviour{}, executortest.Behaviour{})
		s.Run(migratingFile, deployShop, 0, "")
		f(s)
	})
}

func TestImageUpdateRunsTheMigrationFirst(t *testing.T) {
	withMigratingShop(t, 1, func(s scenario.ImageScene) {
		second := s.PushRelease("second", completes, executortest.Behaviour{}, executortest.Behaviour{})
		s.PassCheck()
		s.ExpectRelease(second)
		run, web := job.Current(s.Service("shop_migrate").GetJob()), s.Serving("shop_web")[0]
		isOrdered := run.GetState() == job.Completed && !web.GetRunningAt().AsTime().Before(run.GetEndedAt().AsTime())
		if run.GetNumber() != 2 || !isOrdered || pod.Pinned(web.GetImages(), "app:1") != second {
			t.Errorf("the run %v does not precede the task %v", run, web)
		}

		third := s.PushRelease("third", completes, executortest.Behaviour{}, executortest.Behaviour{})
		s.Run("", "service update-image -q shop_web", 0, "shop_worker: has the same tag")
		s.ExpectRelease(third)
		newest := s.Snapshots()[1]
		if restore := s.RestoreIn("stack rollback -q shop"); !strings.HasSuffix(restore, newest) {
			t.Errorf("got %q, want the snapshot %s", restore, newest)
		}
		s.ExpectRelease(second)
		s.ExpectNo("findings", "version-split")
	})
}

func TestServicesOfATagRollBackTogether(t *testing.T) {
	var works executortest.Behaviour
	for name, broken := range map[string][3]executortest.Behaviour{
		"migrate": {exitsWithError, works, works}, "migrate once": {exitsWithError, works, works},
		"web": {completes, cannotStart, works}, "worker": {completes, works, cannotStart},
	} {
		t.Run(name, func(t *testing.T) {
			withMigratingShop(t, 3, func(s scenario.ImageScene) {
				file := migratingFile
				if name == "migrate once" {
					file = strings.Replace(file, "command: migrate", `command: migrate, restart: "no"`, 1)
					s.Run(file, deployShop, 0, "")
				}
				before := job.Current(s.Service("shop_migrate").GetJob()).GetNumber()
				s.PushRelease("broken", broken[0], broken[1], broken[2])
				s.PassCheck()
				s.TransferLeadership(s.Ctx)
				s.PassCheck()
				s.ExpectRelease(s.First)
				s.Run("", "stack history shop", 0, "image rollback")
				s.Run("", "findings", 0, "backup restore shop_data before-job.shop_migrate.")
				s.Run("", "service resume --ignore-guards shop_web", 1, "--update-images")
				s.Run("", "volume snapshot ls --format {{.Held}} shop_data", 0, "true")
				s.PassCheck()
				s.Run(file, deployShop, 0, "keeps its version")
				if runs := job.Current(s.Service("shop_migrate").GetJob()).GetNumber() - before; runs != 1 {
					t.Errorf("the migration has run %d times", runs)
				}

				fixed := s.PushRelease("fixed", completes, works, works)
				s.PassCheck()
				s.ExpectRelease(fixed)
			})
		})
	}
}

// The rollback of the job ends the web server's wait for it, so the web server must not keep the new version.
func TestServiceThatWasDeployedDuringAFailingMigrationRollsBackToo(t *testing.T) {
	withMigratingShop(t, 1, func(s scenario.ImageScene) {
		s.PushRelease("broken", exitsWithError, executortest.Behaviour{}, executortest.Behaviour{})
		s.Run("", "service update-image -d shop_web", 0, "")
		file := strings.Replace(migratingFile, "command: web", "command: web --verbose", 1)
		s.Run(file, deployShop+" --detach=true", 0, "")
		time.Sleep(5 * time.Minute)
		s.ExpectRelease(s.First)
		s.Run("", "service inspect shop_web", 0, "--verbose")
		s.Run("", "service resume --ignore-guards shop_web", 1, "--update-images")
		s.Run(file, deployShop, 0, "nothing changed")
	})
}

func TestSplitTagIsAFinding(t *testing.T) {
	withMigratingShop(t, 1, func(s scenario.ImageScene) {
		second := s.PushRelease("second", completes, executortest.Behaviour{}, executortest.Behaviour{})
		s.Run("", "service update -q --image app:1 shop_worker", 0, "")
		s.Run("", "findings", 0, "muster stack deploy --update-images shop")
		s.Run(migratingFile, deployShop+" --update-images", 0, "")
		s.ExpectRelease(second)
		s.ExpectNo("findings", "version-split")
	})
}

func TestPeersKeepTheirOwnImageUpdates(t *testing.T) {
	const file = `
services:
  a: {image: "app:1", x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}}
  b: {image: "app:1", x-muster: {image_updates: {%s}}}`
	for updates, moved := range map[string]string{
		`mode: apply`: "ab", `mode: notify`: "a", `mode: apply, schedule: "0 4 1 6 *"`: "a", `mode: apply, min_age: 24h`: "",
	} {
		t.Run(updates, func(t *testing.T) {
			withShop(t, 1, func(s scenario.ImageScene) {
				s.Run(fmt.Sprintf(file, updates), deployShop, 0, "")
				second := s.Registry.Push("app:1", "second")
				s.PassCheck()
				for _, name := range []string{"a", "b"} {
					want := s.First
					if strings.Contains(moved, name) {
						want = second
					}
					s.ExpectImage("shop_"+name, want)
				}
			})
		})
	}
}

func TestImageUpdateOutsideAStackWaitsForItsJob(t *testing.T) {
	withShop(t, 1, func(s scenario.ImageScene) {
		s.ScriptService("migrate", s.First, completes)
		s.Run("", "service create -q --name migrate --mode replicated-job app:1", 0, "")
		s.Run("", "service create -q --name web --depends-on migrate:completed --image-updates apply app:1", 0, "")
		second := s.Registry.Push("app:1", "second")
		s.ScriptService("migrate", second, completes)
		s.PassCheck()
		s.ExpectImage("web", s.First)
		s.Run("", "findings", 0, "muster service update --image app:1 migrate")
		s.Run("", "service update -q --image app:1 migrate", 0, "")
		s.PassCheck()
		s.ExpectImage("web", second)
	})
}

func TestRebuildForAnotherPlatformMovesNoPeer(t *testing.T) {
	const file = `services: {a: {image: "app:1", x-muster: {image_updates: {mode: notify}}}, b: {image: "app:1"}}`
	withShop(t, 1, func(s scenario.ImageScene) {
		first := s.Registry.PushIndex("app:1", map[string]string{"linux/amd64": "1", "linux/arm64": "1"})
		s.Run(file, deployShop, 0, "")
		s.PassCheck()
		s.Registry.PushIndex("app:1", map[string]string{"linux/amd64": "1", "linux/arm64": "2"})
		s.Run(file, deployShop, 0, "nothing changed")
		s.ExpectImage("shop_b", first)
	})
}

func TestEarlierFailureOfAScheduledJobStopsNoUpdate(t *testing.T) {
	const file = `
services:
  web: {image: "app:1", x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}}
  report: {image: "app:1", restart: "no", x-muster: {job: {schedule: "0 4 1 6 *"}}}`
	withShop(t, 1, func(s scenario.ImageScene) {
		s.ScriptService("shop_report", s.First, exitsWithError)
		s.Run(file, deployShop, 0, "")
		s.Run("", "service update -d --force shop_report", 0, "")
		s.PassCheck()
		second := s.Registry.Push("app:1", "second")
		s.PassCheck()
		s.ExpectImage("shop_web", second)
	})
}

func TestScheduleMovesNoPeerThatItsUserCouldNot(t *testing.T) {
	const file = `
services:
  web: {image: "app:1", x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}}
  agent: {image: "app:1", cap_add: [SYS_ADMIN]}`
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Run(file, deployShop, 0, "")
		s.Registry.Push("app:1", "second")
		s.PassCheck()
		s.ExpectImage("shop_agent", s.First)
		s.Run("", "findings", 0, "an admin must give it image updates too")
	})
}

func TestAStackLabelGivesNoControlOverItsServices(t *testing.T) {
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Run(`services: {db: {image: "app:1"}}`, deployShop, 0, "")
		token := scenario.AddUser(s.Ctx, s.Cluster, "guest", "deployer,name=guest*")
		conn := scenario.DialAs(s.Cluster, s.Leader(), scenario.CertificateOf(t, token))
		defer conn.Close()
		for name, image := range map[string]string{"guest1": "app:1", "guest2": "web:1"} {
			next := cluster.Spec(name, 1, func(next *clusterpb.ServiceSpec) {
				next.Labels = map[string]string{stack.Label: "shop"}
				next.ImageUpdates = &clusterpb.ImageUpdatePolicy{Mode: clusterpb.ImageUpdatePolicy_MODE_APPLY}
				pod.Main(next.GetTask()).Image = image
			})
			_, err := controlpb.NewServiceServiceClient(conn).CreateService(s.Ctx, &controlpb.CreateServiceRequest{Spec: next})
			if sharesTag := image == "app:1"; errdefs.IsPermissionDenied(err) != sharesTag {
				t.Errorf("%s: got %v", image, err)
			}
		}
	})
}
