package rollouts

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestNewImageIsReportedOnceAndAppliedOnRequest(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1, Idle: 1}, func(s scenario.ImageScene) {
		hook := scenario.ServeWebhook(s.Cluster, "i1")
		defer hook.Close()
		s.Run("", "notify add ops --format slack --url "+hook.URL, 0, "ops")
		s.Run("", "service create -q --name web app:1", 0, "")
		before := s.Service("web").GetSpecVersion()
		s.Run("", "service update -q --image-updates notify web", 0, "")
		s.PassCheck()
		s.Run("", "image updates", 0, "up to date")

		second := s.Registry.Push("app:1", "second")
		s.PassCheck()
		seen := s.Service("web")
		s.PassCheck()
		if s.Service("web") != seen || seen.GetSpecVersion() != before || hook.Count("has a new version") != 1 {
			t.Errorf("the service changed from %v to %v, and the receiver got %s", seen, s.Service("web"), hook.Bodies)
		}
		s.Run("", "image updates", 0, "outdated")
		s.Run("", "swarm health", 0, "image-outdated")

		s.Run("", "service update-image -q web", 0, "web")
		s.ExpectImage("web", second)
		s.Run("", "service update-image web", 0, "up to date")
	})
}

func TestRequestedCheckIsListed(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name web --image-updates notify app:1", 0, "")
		s.PassCheck()
		s.Registry.FailChecks(&image.Refusal{Registry: "docker.io", Err: errdefs.ErrNotFound})
		s.Run("", "service update-image web", 1, "does not have it")
		s.Run("", "image updates", 0, "check failed")
		s.Registry.FailChecks(nil)
		time.Sleep(time.Second)
		s.Run("", "service update-image web", 0, "up to date")
		s.Run("", "image updates", 0, "up to date")
	})
}

func TestFiftyServicesShareACheck(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		for i := range 50 {
			s.Run("", fmt.Sprintf("service create -d --name web%d --replicas 0 --image-updates notify app:1", i), 0, "")
		}
		s.PassCheck()
		before := s.Registry.Checks()
		s.Registry.Push("app:1", "second")
		s.PassCheck()
		if requests, outdated := s.Registry.Checks()-before, strings.Count(s.Run("", "image updates", 0, ""), "outdated"); requests != 1 || outdated != 50 {
			t.Errorf("%d requests found %d outdated services", requests, outdated)
		}
	})
}

func TestBrokenImageIsRolledBackOnce(t *testing.T) {
	const file = `services: {web: {image: "app:1", x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}}}`
	scenario.WithImageScene(t, cluster.Config{Managers: 3}, func(s scenario.ImageScene) {
		s.Run(file, "stack deploy -c - shop", 0, "")
		s.Script(s.Registry.Push("app:1", "broken"), executortest.Behaviour{StartErr: errors.New("broken")})
		s.PassCheck()
		s.Run("", "image updates", 0, "rolled back")
		rolledBack := s.Service("shop_web").GetSpecVersion()

		s.TransferLeadership(s.Ctx)
		s.PassCheck()
		s.Run(file, "stack deploy -d -c - shop", 0, "the service keeps its version")
		s.Run("", "service update-image shop_web", 1, "--retry")
		if s.Service("shop_web").GetSpecVersion() != rolledBack {
			t.Errorf("the image was tried again: %v", s.Service("shop_web"))
		}

		fixed := s.Registry.Push("app:1", "fixed")
		s.PassCheck()
		s.ExpectImage("shop_web", fixed)
		s.Run(file, "stack diff -c - shop", 0, "")

		s.Run("", "service rollback -q shop_web", 0, "")
		s.PassCheck()
		s.ExpectImage("shop_web", s.First)
	})
}

func TestImageUpdateWaitsForItsAgeAndTakesASnapshot(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name db --mount src=data,dst=/data --image-updates apply --image-updates-min-age 2m app:1", 0, "")
		s.Registry.Push("app:1", "second")
		s.PassCheck()
		third := s.Registry.Push("app:1", "third")
		s.PassCheck()
		s.ExpectImage("db", s.First)
		s.Run("", "image updates", 0, "minimum age")
		s.PassCheck()
		s.ExpectImage("db", third)
		s.Run("", "volume snapshot ls data", 0, "image-update.db.")
	})
}

func TestImageUpdateNeedsItsSnapshot(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1, Workers: 2}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name db --mode global --constraint node.role==worker --mount src=data,dst=/data --image-updates apply app:1", 0, "")
		s.Run("", "swarm update --dispatcher-heartbeat 1m", 0, "") // the node stays ready
		time.Sleep(10 * time.Second)
		s.PassCheck()
		s.Registry.Push("app:1", "second")
		first, last := s.Nodes["w1"], s.Nodes["w2"]
		if first.ID > last.ID { // snapshots are taken in the order of the IDs
			first, last = last, first
		}
		s.Crash(last)
		s.Run("", "service update-image db", 1, "cannot take a snapshot of data")
		s.ExpectImage("db", s.First)
		if list := s.Run("", "volume snapshot ls --node "+first.Name+" data", 0, ""); strings.Contains(list, "image-update") {
			t.Errorf("the failed attempt left a snapshot:\n%s", list)
		}
	})
}

func TestRateLimitIsAFindingAndIsHonored(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name web --image-updates apply app:1", 0, "")
		second := s.Registry.Push("app:1", "second")
		s.Registry.FailChecks(&image.Refusal{Registry: "docker.io", Err: errors.New("throttled"), StatusCode: http.StatusTooManyRequests, RetryAfter: 3 * time.Minute})
		s.PassCheck()
		before := s.Registry.Checks()
		s.Registry.FailChecks(nil)
		s.PassCheck()
		s.Run("", "swarm health", 0, "image-check-failed")
		s.ExpectImage("web", s.First)
		if s.Registry.Checks() != before {
			t.Error("the leader ignored Retry-After")
		}
		s.PassCheck()
		s.ExpectImage("web", second)
	})
}

func TestPinnedImageIsReportedAsNotFollowed(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name web --image-updates notify "+s.First, 0, "")
		s.Run("", "image updates", 0, "pinned by digest")
		s.Run("", "swarm health", 0, "image-not-followed")
	})
}

func TestImageUpdateFollowsTheTagOfADockerClient(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		body := fmt.Sprintf(`{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":%q}}}`, s.First)
		r, err := scenario.EngineClient(s.Ctx, s.Leader()).Post("http://docker/services/create", "application/json", strings.NewReader(body))
		if err != nil {
			s.T().Fatal(err)
		}
		defer r.Body.Close()
		expectShown := func(want string) {
			s.T().Helper()
			var shown swarm.Service
			scenario.DockerGet(s.Ctx, s.T(), s.Leader(), "/services/web")(&shown)
			if got := shown.Spec.TaskTemplate.ContainerSpec.Image; got != want {
				s.T().Errorf("Docker's clients read %s, want %s", got, want)
			}
		}
		s.Run("", "service update -q --image-updates apply web", 0, "")
		s.Script(s.Registry.Push("app:1", "broken"), executortest.Behaviour{StartErr: errors.New("broken")})
		s.PassCheck()
		s.PassCheck()
		s.Run("", "image updates", 0, "rolled back")
		expectShown(s.First)

		fixed := s.Registry.Push("app:1", "fixed")
		s.PassCheck()
		expectShown(fixed)

		s.Run("", "service update -q --image "+fixed+" web", 0, "")
		s.Run("", "image updates", 0, "pinned by digest")
	})
}

func TestImageUpdateUsesCanaries(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name web --replicas 3 --update-canary 1 --image-updates apply app:1", 0, "")
		second := s.Registry.Push("app:1", "second")
		s.PassCheck()
		third := s.Registry.Push("app:1", "third")
		s.PassCheck()
		s.ExpectImage("web", second)
		if got := len(s.Serving("web")); got != 4 {
			t.Errorf("%d tasks serve, want three and a canary", got)
		}
		s.Script(third, executortest.Behaviour{StartErr: errors.New("broken")})
		s.Run("", "service promote -q web", 0, "")
		s.PassCheck()
		s.Run("", "image updates", 0, "rolled back")
		s.ExpectImage("web", second)
	})
}

func TestImageUpdatesKeepThreeSnapshots(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name db --mount src=data,dst=/data --image-updates apply app:1", 0, "")
		s.Run("", "volume snapshot create --name mine data", 0, "")
		for version := range 5 {
			s.Registry.Push("app:1", fmt.Sprint(version))
			s.PassCheck()
		}
		newest := "image-update.db." + time.Now().UTC().Truncate(2*time.Minute).Format("20060102-1504")
		if list := s.Run("", "volume snapshot ls data", 0, "mine"); strings.Count(list, "image-update.db.") != 3 || !strings.Contains(list, newest) {
			t.Errorf("want three snapshots, including %s:\n%s", newest, list)
		}
	})
}

func TestSnapshotBeforeARollbackIsHeld(t *testing.T) {
	const create = "service create -q --name db --mount src=data,dst=/data --image-updates notify app:1"
	for name, revert := range map[string]func(scenario.ImageScene){
		"automatic": func(s scenario.ImageScene) { s.Update("bad", true) },
		"by a user": func(s scenario.ImageScene) {
			s.Update("bad", false)
			s.Run("", "service update -q --force db", 0, "")
			s.Run("", "service rollback -q --to 1 db", 0, "")
		},
		"then a retry succeeds": func(s scenario.ImageScene) {
			s.Update("bad", true)
			s.Script(s.Registry.Push("app:1", "bad"), executortest.Behaviour{})
			s.Run("", "service update-image -q --retry db", 0, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
				s.Run("", create, 0, "")
				revert(s)
				first := strings.Fields(s.Run("", "volume snapshot ls --format {{.Name}} data", 0, ""))[0]
				for version := range 4 {
					s.Update(fmt.Sprint(version), false)
				}
				s.Run("", "volume snapshot ls data", 0, first)
				s.ExpectSnapshots("true false false false")

				s.Run("", "service rm db", 0, "")
				time.Sleep(time.Minute)
				s.Run("", create, 0, "")
				s.Update("after the removal", false)
				s.Run("", "volume snapshot ls data", 0, first)
			})
		})
	}
}

func TestHeldSnapshotsBlockUpdatesAtTheirLimit(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name db --mount src=data,dst=/data --image-updates notify app:1", 0, "")
		for version := range 5 {
			s.Update(fmt.Sprint(version), true)
		}
		fixed := s.Registry.Push("app:1", "fixed")
		s.Run("", "service update -q --image-updates apply db", 0, "")
		s.PassCheck()
		s.ExpectImage("db", s.First)
		names := s.ExpectSnapshots("true true true true true")
		remedy := "volume snapshot rm --force --node m1 data " + names[0]
		s.Run("", "service update-image db", 1, remedy)
		s.Run("", "findings", 0, remedy)

		s.Run("", remedy, 0, "")
		s.PassCheck()
		s.ExpectImage("db", fixed)
		s.ExpectSnapshots("true true true true false")
	})
}

func TestUpdateImageNeedsServingTasks(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		broken := executortest.Behaviour{StartErr: errors.New("broken")}
		s.Script(s.First, broken)
		s.Script("app:1", broken)
		s.Run("", "service create -d --name web --image-updates notify app:1", 0, "")
		socket := scenario.DialSocket(s.Cluster, s.Leader())
		defer socket.Close()
		socket.Expect(s.Ctx, scenario.KubeWrite("shop", `put{resource:"deployments" name:"web"} objects{services{spec{name:"shop_web" OWNED `+
			`replicated{replicas:1} image_updates{mode:MODE_NOTIFY} task{PODS containers{image:"app:1"}}}}}`), scenario.Succeeds)
		time.Sleep(time.Minute)
		s.Run("", "service update-image -q --timeout 1m web", command.ExitTimeout, "broken")
		s.Run("", "service update-image -d shop_web", 1, "running version of app:1 is unknown")
	})
}

func TestDeployRepeatsADigestUnlessImageUpdatesApply(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name web --image-updates notify app:1", 0, "")
		second := s.Registry.Push("app:1", "second")
		s.Run("", "service update -q --image app:1 web", 0, "")
		s.Run("", "service rollback -q web", 0, "")
		s.Run("", "service update -q --image app:1 web", 0, "")
		s.ExpectImage("web", second)
	})
}

// TestImageUpdateOfAWorkload uses the Recreate strategy, with an unresolved tag.
func TestImageUpdateOfAWorkload(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		socket := scenario.DialSocket(s.Cluster, s.Leader())
		defer socket.Close()
		const web = `put{resource:"deployments" name:"web"} objects{services{spec{name:"shop_web" OWNED replicated{replicas:2} ` +
			`update{parallelism:0 order:ORDER_STOP_FIRST failure_action:FAILURE_ACTION_WAIT} image_updates{mode:MODE_APPLY schedule:"@every 2m"} ` +
			`task{PODS containers{image:"app:1" args:%q}}}}}`
		socket.Expect(s.Ctx, scenario.KubeWrite("shop", fmt.Sprintf(web, "a")), scenario.Succeeds)
		s.PassCheck()
		s.Run("", "image updates", 0, "up to date")

		s.Script(s.Registry.Push("app:1", "broken"), executortest.Behaviour{StartErr: errors.New("broken")})
		s.PassCheck()
		s.Run("", "image updates", 0, "rolled back")
		s.ExpectImage("shop_web", s.First)

		fixed := s.Registry.Push("app:1", "fixed")
		s.PassCheck()
		if !pacing.IsRecreated(s.Service("shop_web")) {
			t.Error("the update did not use the Recreate strategy")
		}
		socket.Expect(s.Ctx, scenario.KubeWrite("shop", fmt.Sprintf(web, "b")), scenario.Succeeds)
		s.ExpectImage("shop_web", fixed)

		s.Registry.FailChecks(&image.Refusal{Registry: "docker.io", Err: errors.New("expired"), StatusCode: http.StatusUnauthorized})
		s.PassCheck()
		s.Run("", "findings", 0, "imagePullSecrets")
		s.Registry.FailChecks(nil)
		newest := s.Registry.Push("app:1", "newest")
		s.Run("", "service update-image -q shop_web", 0, "")
		s.ExpectImage("shop_web", newest)
	})
}

func TestImageUpdatesRejectBadInput(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name web app:1", 0, "")
		before := s.Service("web").GetVersion()
		for line, want := range map[string]string{
			"service update --image-updates=always web":                                "off, notify or apply",
			"service update --image-updates-min-age 1h web":                            "needs the mode notify or apply",
			"service update --image-updates=apply --image-updates-schedule often web":  "crontab",
			"service update --image-updates=apply --image-updates-time-zone Mars web":  "IANA",
			"service create --name job --mode replicated-job --image-updates=apply db": "use notify",
			"service update-image web":                                                 "--image-updates notify web",
		} {
			if out := s.Leader().MusterWith(s.Ctx, "", strings.Fields(line)...); out.Status == 0 || !strings.Contains(out.Err, want) {
				t.Errorf("%s: got %+v, want an error with %q", line, out, want)
			}
		}
		if s.Service("web").GetVersion() != before {
			t.Errorf("the service changed to %v", s.Service("web"))
		}
	})
}
