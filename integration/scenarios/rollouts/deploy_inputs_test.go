package rollouts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor/executortest"
)

// TestDeployThatMustResolveReportsAKeptImage also changes a variable in each deploy.
func TestDeployThatMustResolveReportsAKeptImage(t *testing.T) {
	file := func(release int) string {
		const text = `services: {web: {image: "app:1", environment: {A: "%d"}, x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}}}`
		return fmt.Sprintf(text, release)
	}
	const mustResolve = deployShop + " --resolve-image always"
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Run(file(1), mustResolve, 0, "")
		second := s.Registry.Push("app:1", "second")
		s.Run(file(2), deployShop, 0, "its image updates have a schedule")
		s.Run(file(3), mustResolve, command.ExitRolledBack, "does not run the latest version of app:1")
		s.ExpectImage("shop_web", s.First)

		s.PassCheck()
		s.ExpectImage("shop_web", second)
		s.Run("", "service rollback -q shop_web", 0, "")
		s.Run(file(4), mustResolve, command.ExitRolledBack, "does not run the latest version of app:1")
		s.Run(file(5), deployShop, 0, "keeps its version")
		s.ExpectImage("shop_web", s.First)
		s.Run(file(6), mustResolve+" --update-images", 0, "")
		s.ExpectImage("shop_web", second)
	})
}

func TestStackRollbackWarnsOnceAboutASnapshot(t *testing.T) {
	var works executortest.Behaviour
	withShop(t, 1, func(s scenario.ImageScene) {
		for _, version := range []string{"first", "second"} {
			s.PushRelease(version, completes, works, works)
			s.Run(strings.Replace(migratingFile, "mode: apply", "mode: notify", 1), deployShop+" --update-images", 0, "")
		}
		out := s.Leader().Muster(s.Ctx, "stack", "rollback", "-q", "shop")
		if out.Status != 0 || strings.Count(out.Err, "muster backup restore") != 1 || !strings.Contains(out.Err, "before-job.shop_migrate") {
			t.Errorf("got %+v, want one restore command", out)
		}
	})
}
