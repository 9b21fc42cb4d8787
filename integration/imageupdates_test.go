package integration_test

import (
	"context"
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
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// imageScene is a cluster whose registry has the tag app:1. Its services check their images every two minutes.
type imageScene struct {
	*cluster.Cluster
	ctx   context.Context
	first string
}

func withImageScene(t *testing.T, cfg cluster.Config, f func(imageScene)) {
	t.Helper()
	cfg.Mixed = true
	cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
		s := imageScene{c, ctx, c.Registry.Push("app:1", "first")}
		s.passCheck()
		f(s)
	})
}

// passCheck sleeps until the next scheduled check and its rollout are over.
func (s imageScene) passCheck() {
	time.Sleep(time.Until(time.Now().Truncate(2 * time.Minute).Add(3*time.Minute + 10*time.Second)))
}

// run checks the status of a command, and that its output contains a text.
func (s imageScene) run(input, line string, status int, want string) string {
	s.T().Helper()
	args := strings.Fields(line)
	if strings.Contains(line, "--image-updates ") {
		args = append([]string{args[0], args[1], "--image-updates-schedule", "@every 2m"}, args[2:]...)
	}
	out := s.Leader().MusterWith(s.ctx, input, args...)
	if out.Status != status || !strings.Contains(out.Out+out.Err, want) {
		s.T().Errorf("%s: got %+v, want status %d and %q", line, out, status, want)
	}
	return out.Out
}

func (s imageScene) expectImage(service, want string) {
	s.T().Helper()
	if got := pod.Pinned(s.Service(service).GetImages(), "app:1"); got != want {
		s.T().Errorf("%s runs %s, want %s", service, got, want)
	}
}

func TestNewImageIsReportedOnceAndAppliedOnRequest(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1, Idle: 1}, func(s imageScene) {
		hook := serveWebhook(s.Cluster, "i1")
		defer hook.Close()
		s.run("", "notify add ops --format slack --url "+hook.url, 0, "ops")
		s.run("", "service create -q --name web app:1", 0, "")
		before := s.Service("web").GetSpecVersion()
		s.run("", "service update -q --image-updates notify web", 0, "")
		s.passCheck()
		s.run("", "image updates", 0, "up to date")

		second := s.Registry.Push("app:1", "second")
		s.passCheck()
		seen := s.Service("web")
		s.passCheck()
		if s.Service("web") != seen || seen.GetSpecVersion() != before || hook.count("has a new version") != 1 {
			t.Errorf("the service changed from %v to %v, and the receiver got %s", seen, s.Service("web"), hook.bodies)
		}
		s.run("", "image updates", 0, "outdated")
		s.run("", "swarm health", 0, "image-outdated")

		s.run("", "service update-image -q web", 0, "web")
		s.expectImage("web", second)
		s.run("", "service update-image web", 0, "up to date")
	})
}

func TestRequestedCheckIsListed(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name web --image-updates notify app:1", 0, "")
		s.passCheck()
		s.Registry.FailChecks(&image.Refusal{Registry: "docker.io", Err: errdefs.ErrNotFound})
		s.run("", "service update-image web", 1, "does not have it")
		s.run("", "image updates", 0, "check failed")
		s.Registry.FailChecks(nil)
		time.Sleep(time.Second)
		s.run("", "service update-image web", 0, "up to date")
		s.run("", "image updates", 0, "up to date")
	})
}

func TestFiftyServicesShareACheck(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		for i := range 50 {
			s.run("", fmt.Sprintf("service create -d --name web%d --replicas 0 --image-updates notify app:1", i), 0, "")
		}
		s.passCheck()
		before := s.Registry.Checks()
		s.Registry.Push("app:1", "second")
		s.passCheck()
		if requests, outdated := s.Registry.Checks()-before, strings.Count(s.run("", "image updates", 0, ""), "outdated"); requests != 1 || outdated != 50 {
			t.Errorf("%d requests found %d outdated services", requests, outdated)
		}
	})
}

func TestBrokenImageIsRolledBackOnce(t *testing.T) {
	const file = `services: {web: {image: "app:1", x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}}}`
	withImageScene(t, cluster.Config{Managers: 3}, func(s imageScene) {
		s.run(file, "stack deploy -c - shop", 0, "")
		s.Script(s.Registry.Push("app:1", "broken"), executortest.Behaviour{StartErr: errors.New("broken")})
		s.passCheck()
		s.run("", "image updates", 0, "rolled back")
		rolledBack := s.Service("shop_web").GetSpecVersion()

		s.TransferLeadership(s.ctx)
		s.passCheck()
		s.run(file, "stack deploy -d -c - shop", 0, "the service keeps its version")
		s.run("", "service update-image shop_web", 1, "--retry")
		if s.Service("shop_web").GetSpecVersion() != rolledBack {
			t.Errorf("the image was tried again: %v", s.Service("shop_web"))
		}

		fixed := s.Registry.Push("app:1", "fixed")
		s.passCheck()
		s.expectImage("shop_web", fixed)
		s.run(file, "stack diff -c - shop", 0, "")

		s.run("", "service rollback -q shop_web", 0, "")
		s.passCheck()
		s.expectImage("shop_web", s.first)
	})
}

func TestImageUpdateWaitsForItsAgeAndTakesASnapshot(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name db --mount src=data,dst=/data --image-updates apply --image-updates-min-age 2m app:1", 0, "")
		s.Registry.Push("app:1", "second")
		s.passCheck()
		third := s.Registry.Push("app:1", "third")
		s.passCheck()
		s.expectImage("db", s.first)
		s.run("", "image updates", 0, "minimum age")
		s.passCheck()
		s.expectImage("db", third)
		s.run("", "volume snapshot ls data", 0, "image-update.db.")
	})
}

func TestImageUpdateNeedsItsSnapshot(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1, Workers: 2}, func(s imageScene) {
		s.run("", "service create -q --name db --mode global --constraint node.role==worker --mount src=data,dst=/data --image-updates apply app:1", 0, "")
		s.run("", "swarm update --dispatcher-heartbeat 1m", 0, "") // the node stays ready
		time.Sleep(10 * time.Second)
		s.passCheck()
		s.Registry.Push("app:1", "second")
		first, last := s.Nodes["w1"], s.Nodes["w2"]
		if first.ID > last.ID { // snapshots are taken in the order of the IDs
			first, last = last, first
		}
		s.Crash(last)
		s.run("", "service update-image db", 1, "cannot take a snapshot of data")
		s.expectImage("db", s.first)
		if list := s.run("", "volume snapshot ls --node "+first.Name+" data", 0, ""); strings.Contains(list, "image-update") {
			t.Errorf("the failed attempt left a snapshot:\n%s", list)
		}
	})
}

func TestRateLimitIsAFindingAndIsHonored(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name web --image-updates apply app:1", 0, "")
		second := s.Registry.Push("app:1", "second")
		s.Registry.FailChecks(&image.Refusal{Registry: "docker.io", Err: errors.New("throttled"), StatusCode: http.StatusTooManyRequests, RetryAfter: 3 * time.Minute})
		s.passCheck()
		before := s.Registry.Checks()
		s.Registry.FailChecks(nil)
		s.passCheck()
		s.run("", "swarm health", 0, "image-check-failed")
		s.expectImage("web", s.first)
		if s.Registry.Checks() != before {
			t.Error("the leader ignored Retry-After")
		}
		s.passCheck()
		s.expectImage("web", second)
	})
}

func TestPinnedImageIsReportedAsNotFollowed(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name web --image-updates notify "+s.first, 0, "")
		s.run("", "image updates", 0, "pinned by digest")
		s.run("", "swarm health", 0, "image-not-followed")
	})
}

func TestImageUpdateFollowsTheTagOfADockerClient(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		body := fmt.Sprintf(`{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":%q}}}`, s.first)
		r, err := engineClient(s.ctx, s.Leader()).Post("http://docker/services/create", "application/json", strings.NewReader(body))
		if err != nil {
			s.T().Fatal(err)
		}
		defer r.Body.Close()
		expectShown := func(want string) {
			s.T().Helper()
			var shown swarm.Service
			dockerGet(s.ctx, s.T(), s.Leader(), "/services/web")(&shown)
			if got := shown.Spec.TaskTemplate.ContainerSpec.Image; got != want {
				s.T().Errorf("Docker's clients read %s, want %s", got, want)
			}
		}
		s.run("", "service update -q --image-updates apply web", 0, "")
		s.Script(s.Registry.Push("app:1", "broken"), executortest.Behaviour{StartErr: errors.New("broken")})
		s.passCheck()
		s.passCheck()
		s.run("", "image updates", 0, "rolled back")
		expectShown(s.first)

		fixed := s.Registry.Push("app:1", "fixed")
		s.passCheck()
		expectShown(fixed)

		s.run("", "service update -q --image "+fixed+" web", 0, "")
		s.run("", "image updates", 0, "pinned by digest")
	})
}

func TestImageUpdateUsesCanaries(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name web --replicas 3 --update-canary 1 --image-updates apply app:1", 0, "")
		second := s.Registry.Push("app:1", "second")
		s.passCheck()
		third := s.Registry.Push("app:1", "third")
		s.passCheck()
		s.expectImage("web", second)
		if got := len(s.Serving("web")); got != 4 {
			t.Errorf("%d tasks serve, want three and a canary", got)
		}
		s.Script(third, executortest.Behaviour{StartErr: errors.New("broken")})
		s.run("", "service promote -q web", 0, "")
		s.passCheck()
		s.run("", "image updates", 0, "rolled back")
		s.expectImage("web", second)
	})
}

func TestImageUpdatesKeepThreeSnapshots(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name db --mount src=data,dst=/data --image-updates apply app:1", 0, "")
		s.run("", "volume snapshot create --name mine data", 0, "")
		for version := range 5 {
			s.Registry.Push("app:1", fmt.Sprint(version))
			s.passCheck()
		}
		newest := "image-update.db." + time.Now().UTC().Truncate(2*time.Minute).Format("20060102-1504")
		if list := s.run("", "volume snapshot ls data", 0, "mine"); strings.Count(list, "image-update.db.") != 3 || !strings.Contains(list, newest) {
			t.Errorf("want three snapshots, including %s:\n%s", newest, list)
		}
	})
}

// update pushes a new version and applies it to db. A broken version is rolled back.
func (s imageScene) update(version string, isBroken bool) {
	s.T().Helper()
	time.Sleep(time.Second) // snapshots are named by the second
	pushed, status := s.Registry.Push("app:1", version), 0
	if isBroken {
		s.Script(pushed, executortest.Behaviour{StartErr: errors.New("broken")})
		status = command.ExitRolledBack
	}
	s.run("", "service update-image -q db", status, "")
}

// expectSnapshots checks which snapshots of data are held, oldest first, and returns their names.
func (s imageScene) expectSnapshots(held string) []string {
	s.T().Helper()
	if got := strings.Join(strings.Fields(s.run("", "volume snapshot ls --format {{.Held}} data", 0, "")), " "); got != held {
		s.T().Fatalf("held: got %s, want %s", got, held)
	}
	return strings.Fields(s.run("", "volume snapshot ls --format {{.Name}} data", 0, ""))
}

func TestSnapshotBeforeARollbackIsHeld(t *testing.T) {
	const create = "service create -q --name db --mount src=data,dst=/data --image-updates notify app:1"
	for name, revert := range map[string]func(imageScene){
		"automatic": func(s imageScene) { s.update("bad", true) },
		"by a user": func(s imageScene) {
			s.update("bad", false)
			s.run("", "service update -q --force db", 0, "")
			s.run("", "service rollback -q --to 1 db", 0, "")
		},
		"then a retry succeeds": func(s imageScene) {
			s.update("bad", true)
			s.Script(s.Registry.Push("app:1", "bad"), executortest.Behaviour{})
			s.run("", "service update-image -q --retry db", 0, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
				s.run("", create, 0, "")
				revert(s)
				first := strings.Fields(s.run("", "volume snapshot ls --format {{.Name}} data", 0, ""))[0]
				for version := range 4 {
					s.update(fmt.Sprint(version), false)
				}
				s.run("", "volume snapshot ls data", 0, first)
				s.expectSnapshots("true false false false")

				s.run("", "service rm db", 0, "")
				time.Sleep(time.Minute)
				s.run("", create, 0, "")
				s.update("after the removal", false)
				s.run("", "volume snapshot ls data", 0, first)
			})
		})
	}
}

func TestHeldSnapshotsBlockUpdatesAtTheirLimit(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name db --mount src=data,dst=/data --image-updates notify app:1", 0, "")
		for version := range 5 {
			s.update(fmt.Sprint(version), true)
		}
		fixed := s.Registry.Push("app:1", "fixed")
		s.run("", "service update -q --image-updates apply db", 0, "")
		s.passCheck()
		s.expectImage("db", s.first)
		names := s.expectSnapshots("true true true true true")
		remedy := "volume snapshot rm --force --node m1 data " + names[0]
		s.run("", "service update-image db", 1, remedy)
		s.run("", "findings", 0, remedy)

		s.run("", remedy, 0, "")
		s.passCheck()
		s.expectImage("db", fixed)
		s.expectSnapshots("true true true true false")
	})
}

func TestUpdateImageNeedsServingTasks(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		broken := executortest.Behaviour{StartErr: errors.New("broken")}
		s.Script(s.first, broken)
		s.Script("app:1", broken)
		s.run("", "service create -d --name web --image-updates notify app:1", 0, "")
		socket := dialSocket(s.Cluster, s.Leader())
		defer socket.Close()
		socket.expect(s.ctx, kubeWrite("shop", `put{resource:"deployments" name:"web"} objects{services{spec{name:"shop_web" OWNED `+
			`replicated{replicas:1} image_updates{mode:MODE_NOTIFY} task{PODS containers{image:"app:1"}}}}}`), succeeds)
		time.Sleep(time.Minute)
		s.run("", "service update-image -q --timeout 1m web", command.ExitTimeout, "broken")
		s.run("", "service update-image -d shop_web", 1, "running version of app:1 is unknown")
	})
}

func TestDeployRepeatsADigestUnlessImageUpdatesApply(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name web --image-updates notify app:1", 0, "")
		second := s.Registry.Push("app:1", "second")
		s.run("", "service update -q --image app:1 web", 0, "")
		s.run("", "service rollback -q web", 0, "")
		s.run("", "service update -q --image app:1 web", 0, "")
		s.expectImage("web", second)
	})
}

// TestImageUpdateOfAWorkload uses the Recreate strategy, with an unresolved tag.
func TestImageUpdateOfAWorkload(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		socket := dialSocket(s.Cluster, s.Leader())
		defer socket.Close()
		const web = `put{resource:"deployments" name:"web"} objects{services{spec{name:"shop_web" OWNED replicated{replicas:2} ` +
			`update{parallelism:0 order:ORDER_STOP_FIRST failure_action:FAILURE_ACTION_WAIT} image_updates{mode:MODE_APPLY schedule:"@every 2m"} ` +
			`task{PODS containers{image:"app:1" args:%q}}}}}`
		socket.expect(s.ctx, kubeWrite("shop", fmt.Sprintf(web, "a")), succeeds)
		s.passCheck()
		s.run("", "image updates", 0, "up to date")

		s.Script(s.Registry.Push("app:1", "broken"), executortest.Behaviour{StartErr: errors.New("broken")})
		s.passCheck()
		s.run("", "image updates", 0, "rolled back")
		s.expectImage("shop_web", s.first)

		fixed := s.Registry.Push("app:1", "fixed")
		s.passCheck()
		if !pacing.IsRecreated(s.Service("shop_web")) {
			t.Error("the update did not use the Recreate strategy")
		}
		socket.expect(s.ctx, kubeWrite("shop", fmt.Sprintf(web, "b")), succeeds)
		s.expectImage("shop_web", fixed)

		s.Registry.FailChecks(&image.Refusal{Registry: "docker.io", Err: errors.New("expired"), StatusCode: http.StatusUnauthorized})
		s.passCheck()
		s.run("", "findings", 0, "imagePullSecrets")
		s.Registry.FailChecks(nil)
		newest := s.Registry.Push("app:1", "newest")
		s.run("", "service update-image -q shop_web", 0, "")
		s.expectImage("shop_web", newest)
	})
}

func TestImageUpdatesRejectBadInput(t *testing.T) {
	withImageScene(t, cluster.Config{Managers: 1}, func(s imageScene) {
		s.run("", "service create -q --name web app:1", 0, "")
		before := s.Service("web").GetVersion()
		for line, want := range map[string]string{
			"service update --image-updates=always web":                                "off, notify or apply",
			"service update --image-updates-min-age 1h web":                            "needs the mode notify or apply",
			"service update --image-updates=apply --image-updates-schedule often web":  "crontab",
			"service update --image-updates=apply --image-updates-time-zone Mars web":  "IANA",
			"service create --name job --mode replicated-job --image-updates=apply db": "use notify",
			"service update-image web":                                                 "--image-updates notify web",
		} {
			if out := s.Leader().MusterWith(s.ctx, "", strings.Fields(line)...); out.Status == 0 || !strings.Contains(out.Err, want) {
				t.Errorf("%s: got %+v, want an error with %q", line, out, want)
			}
		}
		if s.Service("web").GetVersion() != before {
			t.Errorf("the service changed to %v", s.Service("web"))
		}
	})
}
