package rollouts

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestRebuildForAnotherPlatformChangesNothing(t *testing.T) {
	const file = `{services: {db: {image: "app:1", volumes: ["data:/data"],
		x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}}}, volumes: {data: {}}}`
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		first := s.Registry.PushIndex("app:1", map[string]string{"linux/amd64": "1"})
		s.Run(file, "stack deploy -c - shop", 0, "")
		s.PassCheck()
		s.Registry.PushIndex("app:1", map[string]string{"linux/amd64": "1", "linux/arm64": "1"})
		s.PassCheck()
		s.Run(file, "stack deploy -c - shop", 0, "")
		s.Run("", "service update -q --image app:1 shop_db", 0, "")
		s.Run("", "image updates", 0, "up to date")

		s.Registry.PushIndex("app:1", map[string]string{"linux/arm64": "2"})
		s.PassCheck()
		s.Run("", "image updates", 0, "waits until the tag has an image for linux/amd64")
		s.Run("", "service update-image shop_db", 1, "linux/amd64")
		s.ExpectImage("shop_db", first)
		if out := s.Run("", "volume snapshot ls shop_data", 0, "") + s.Run("", "findings", 0, ""); strings.Contains(out, "image-") {
			t.Errorf("there is a snapshot or a finding:\n%s", out)
		}

		complete := s.Registry.PushIndex("app:1", map[string]string{"linux/amd64": "2", "linux/arm64": "2"})
		s.PassCheck()
		s.ExpectImage("shop_db", complete)
	})
}

func TestDigestWithoutATaskIsNotUpToDate(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name web --update-order start-first --image-updates notify app:1", 0, "")
		before := s.Run("", "image updates --format {{.Running}}", 0, "")
		s.Registry.Push("app:1", "second")
		s.Run("", "service update -d --image app:1 --reserve-cpu 1000 web", 0, "")
		s.PassCheck()
		s.Run("", "image updates --format {{.Running}}:{{.Status}}", 0, strings.TrimSpace(before)+":deployed, but no task runs it yet")
	})
}

func TestStoredLoginCanBeRemoved(t *testing.T) {
	const file = `services: {public: {image: expired.example.com/app}, private: {image: private.example.com/app}}`
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run(file, "stack deploy -d --resolve-image never -c - shop", 0, "")
		for _, line := range []string{"stack deploy -d --resolve-image never -c - shop", "service update -d shop_public", "service update -d shop_private"} {
			for _, service := range []string{"public", "private"} {
				if strings.HasPrefix(line, "service") && !strings.HasSuffix(line, service) {
					continue
				}
				name := "shop_" + service
				s.SetLogin(name, "stored")
				s.Run(file, line, 0, "")
				s.Run(file, line+" --with-registry-auth --registry-auth-rm", 2, "cannot be combined")
				s.Run(file, line+" --with-registry-auth", 0, "") // this client has no login
				s.ExpectLogin(name, "stored")
				s.Run(file, line+" --registry-auth-rm", 0, "")
				s.ExpectLogin(name, "")
			}
		}
	})
}

func TestRejectedLoginIsAFindingUntilItIsRemoved(t *testing.T) {
	const name = "expired.example.com/app:1"
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Registry.Push(name, "first")
		s.Run("", "service create -q --name web --image-updates notify "+name, 0, "")
		s.SetLogin("web", "expired")
		s.Run("", "service update -q --image "+name+" web", 0, "rejected the login")
		s.PassCheck()
		s.Run("", "swarm health", 0, "registry-login-rejected")
		s.Run("", "service update -q --registry-auth-rm web", 0, "")
		time.Sleep(10 * time.Second)
		if out := s.Run("", "swarm health", 0, ""); strings.Contains(out, "registry-login-rejected") {
			t.Errorf("the finding outlasts the login:\n%s", out)
		}
	})
}

func TestRollbackKeepsTheCurrentLogin(t *testing.T) {
	file := func(tag string) string { return `services: {web: {image: "app:` + tag + `"}}` }
	for _, line := range []string{"service rollback -q shop_web", "stack rollback shop"} {
		scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
			s.Run(file("1"), "stack deploy -c - shop", 0, "")
			s.SetLogin("shop_web", "revoked")
			s.Run(file("2"), "stack deploy -c - shop", 0, "")
			s.Run(file("3"), "stack deploy -c - shop", 0, "")
			s.SetLogin("shop_web", "current")
			s.Run("", line, 0, "")
			s.Run("", "service ls", 0, "app:2")
			s.ExpectLogin("shop_web", "current")
		})
	}
}

func TestAutomaticRollbackKeepsTheCurrentLogin(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name web --update-failure-action rollback --update-order start-first app:1", 0, "")
		s.SetLogin("web", "revoked")
		s.PassCheck()
		healthy := s.Serving("web")[0].GetId()
		s.Script(s.Registry.Push("app:2", "broken"), executortest.Behaviour{StartErr: errors.New("broken")})
		s.SetLogin("web", "current", func(c *clusterpb.ContainerSpec) { c.Image = "app:2" })
		s.PassCheck()
		s.ExpectImage("web", s.First)
		s.ExpectLogin("web", "current")
		if serving := s.Serving("web"); len(serving) != 1 || serving[0].GetId() != healthy {
			t.Errorf("the rollback replaced the healthy task with %v", serving)
		}
	})
}
