package rollouts

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor/executortest"
)

// withDeployReceiver runs f on a cluster that has version 1 of an [application], and then a receiver of deploys. expect checks
// the titles of the deploys that were sent since its last call.
func withDeployReceiver(t *testing.T, f func(s appScene, expect func(titles ...string))) {
	t.Helper()
	scenario.WithImageScene(t, cluster.Config{Managers: 3, Idle: 1}, func(images scenario.ImageScene) {
		s, seen := appScene{images}, 0
		s.Registry.Push("db:1", "db")
		s.push(1, completes, works, works)
		s.Run(application{code: 1}.String(), deployShop, 0, "")
		hook := scenario.ServeWebhook(s.Cluster, "i1")
		defer hook.Close()
		s.Run("", "notify add ops --deploys --errors-only --url "+hook.URL, 0, "ops")
		title := regexp.MustCompile(`"type":"deploy","cluster_id":"\w+","title":"([^"]*)"`)
		f(s, func(want ...string) {
			s.T().Helper()
			time.Sleep(10 * time.Second)
			var got []string
			for _, match := range title.FindAllStringSubmatch(hook.Text(), -1)[seen:] {
				got = append(got, match[1])
			}
			if seen += len(got); !slices.Equal(got, want) {
				s.T().Fatalf("received %q, want %q: %s", got, want, hook.Text())
			}
		})
	})
}

func TestReceiverHearsOfEachStackDeployOnce(t *testing.T) {
	withDeployReceiver(t, func(s appScene, expect func(...string)) {
		expect() // the first deploy preceded the receiver
		s.push(2, longMigration, works, works)
		s.Run(application{code: 2}.String(), deployShop+" --detach", 0, "")
		expect()
		s.TransferLeadership(s.Ctx)
		time.Sleep(2 * time.Minute)
		expect("COMPLETED stack shop: deploy by root")
		s.TransferLeadership(s.Ctx)
		s.Run(application{code: 2}.String(), deployShop, 0, "")
		s.Run("", "service scale -q shop_web=2", 0, "")
		s.Run("", "service scale -q shop_web=1", 0, "")
		expect()

		s.push(3, completes, crashes(), works)
		s.Run(application{code: 3, web: rollsBack}.String(), deployShop, command.ExitRolledBack, "")
		expect("FAILED stack shop: deploy by root")
		s.Run("", "stack rollback -q --to 1 shop", 0, "")
		expect("COMPLETED stack shop: rollback to 1 by root")
		s.Run("", "service update -q --env-add A=1 shop_web", 0, "")
		expect("COMPLETED service shop_web: deploy")
	})
}

func TestReceiverHearsOfEachServiceDeployOnce(t *testing.T) {
	withDeployReceiver(t, func(s appScene, expect func(...string)) {
		s.ScriptService("api", s.Registry.Push("api:1", "api 1"), works)
		s.ScriptService("api", s.Registry.Push("api:2", "api 2"), crashes())
		for _, step := range []struct {
			line   string
			status int
			want   []string
		}{
			{"create -q --name api api:1", 0, []string{"COMPLETED service api: deploy"}},
			{"scale -q api=2", 0, nil},
			{"restart -q api", 0, []string{"COMPLETED service api: restart"}},
			{"update -q --image api:2 api", command.ExitPaused, []string{"FAILED service api: deploy"}},
			{"rollback -q api", 0, []string{"COMPLETED service api: rollback"}},
			{"update -q --image api:2 --update-failure-action rollback api", command.ExitRolledBack, []string{"FAILED service api: deploy"}},
			{"rm api", 0, nil},
		} {
			s.Run("", "service "+step.line, step.status, "")
			expect(step.want...)
		}
	})
}

func TestNewCrashLoopIsNotSentAsCompleted(t *testing.T) {
	withDeployReceiver(t, func(s appScene, expect func(...string)) {
		s.ScriptService("api", s.Registry.Push("api:1", "api 1"), executortest.Behaviour{ExitAfter: 4 * time.Second, Exit: scenario.Exit(1)})
		s.Run("", "service create -d --name api api:1", 0, "")
		time.Sleep(5 * time.Minute)
		expect()
	})
}

func TestUpdateWithFailedTasksIsSentAsFailed(t *testing.T) {
	withDeployReceiver(t, func(s appScene, expect func(...string)) {
		s.ScriptService("api", s.Registry.Push("api:1", "api 1"), works)
		s.ScriptService("api", s.Registry.Push("api:2", "api 2"), executortest.Behaviour{ExitAfter: 4 * time.Second, Exit: scenario.Exit(1)})
		s.Run("", "service create -q --name api api:1", 0, "")
		expect("COMPLETED service api: deploy")
		s.Run("", "service update -d --image api:2 --update-failure-action continue api", 0, "")
		time.Sleep(5 * time.Minute)
		expect("FAILED service api: deploy")
	})
}
