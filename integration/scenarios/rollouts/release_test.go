package rollouts

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// shopFile is a stack whose web server has a variable, and whose database has the given image updates.
func shopFile(release int, updates string) string {
	return fmt.Sprintf(`
services:
  db: {image: "app:1", volumes: ["data:/data"], x-muster: {image_updates: {%s}}}
  web: {image: "web:1", environment: {RELEASE: "%d"}}
volumes: {data: {}}`, updates, release)
}

// migratingFile is a stack in which a job, a web server and a worker share a tag. Only the web server follows it.
const migratingFile = `
services:
  db: {image: "db:1", volumes: ["data:/data"]}
  migrate: {image: "app:1", command: migrate, depends_on: [db], x-muster: {snapshot_before: [data]}}
  web:
    image: "app:1"
    command: web
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}
  worker: {image: "app:1", command: worker}
volumes: {data: {}}`

const deployShop = "stack deploy -q -c - shop"

var (
	cannotStart    = executortest.Behaviour{StartErr: errors.New("broken")}
	completes      = executortest.Behaviour{ExitAfter: 5 * time.Second}
	exitsWithError = executortest.Behaviour{ExitAfter: 5 * time.Second, Exit: executor.Exit{Code: 1}}
)

func withShop(t *testing.T, managers int, f func(scenario.ImageScene)) {
	t.Helper()
	scenario.WithImageScene(t, cluster.Config{Managers: managers}, func(s scenario.ImageScene) {
		s.Registry.Push("web:1", "web")
		s.Registry.Push("db:1", "db")
		f(s)
	})
}

func TestDeployRespectsImageUpdates(t *testing.T) {
	for _, updates := range []string{`mode: apply, schedule: "0 4 1 6 *"`, `mode: apply, min_age: 24h`} {
		t.Run(updates, func(t *testing.T) {
			withShop(t, 1, func(s scenario.ImageScene) {
				s.Run(shopFile(1, updates), deployShop, 0, "")
				second := s.Registry.Push("app:1", "second")
				s.Run(shopFile(2, updates), deployShop, 0, "deploy with --update-images")
				s.ExpectImage("shop_db", s.First)
				s.Run(shopFile(2, updates), "stack diff --exit-code -c - shop", 0, "keeps its version")
				s.Run(shopFile(2, updates), deployShop+" --update-images --resolve-image never", command.ExitMisuse, "omit --resolve-image")
				if list := s.Snapshots(); len(list) != 0 {
					t.Errorf("snapshots without a new version: %v", list)
				}

				s.Run(shopFile(2, updates), deployShop+" --update-images", 0, "")
				s.ExpectImage("shop_db", second)
				s.Run("", "volume snapshot ls shop_data", 0, "image-update.shop_db.")
			})
		})
	}
}

func TestEveryMoveOfADigestTakesTheSnapshot(t *testing.T) {
	file := shopFile(1, "mode: notify")
	for name, move := range map[string]func(scenario.ImageScene){
		"deploy":         func(s scenario.ImageScene) { s.Run(file, deployShop, 0, "") },
		"another tag":    func(s scenario.ImageScene) { s.Run(strings.Replace(file, "app:1", "db:1", 1), deployShop, 0, "") },
		"service update": func(s scenario.ImageScene) { s.Run("", "service update -q --image app:1 shop_db", 0, "") },
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, 1, func(s scenario.ImageScene) {
				s.Run(file, deployShop, 0, "")
				s.Run("", "service update -q --force shop_db", 0, "")
				s.Registry.Push("app:1", "second")
				move(s)
				before := s.Snapshots()
				restore := s.RestoreIn("service rollback -q shop_db")
				if after := s.Snapshots(); len(before) != 1 || len(after) != 2 || !strings.HasSuffix(restore, before[0]) {
					t.Errorf("snapshots %v, and %v after a rollback that advises %q", before, after, restore)
				}
				s.Run("", restore+" --yes", 0, "")
			})
		})
	}
}

func TestManifestThatMovesADigestTakesTheSnapshot(t *testing.T) {
	withShop(t, 1, func(s scenario.ImageScene) {
		socket := scenario.DialSocket(s.Cluster, s.Leader())
		defer socket.Close()
		const db = `put{resource:"deployments" name:"db"} objects{services{spec{name:"shop_db" OWNED replicated{replicas:1} ` +
			`image_updates{mode:MODE_NOTIFY} task{PODS containers{image:%q mounts{target:"/data" volume{volume{name:"shop_data"}}}}}}}}`
		for _, image := range []string{"app:1", "db:1"} {
			socket.Expect(s.Ctx, scenario.KubeWrite("shop", fmt.Sprintf(db, image)), scenario.Succeeds)
			s.PassCheck()
		}
		s.Run("", "volume snapshot ls shop_data", 0, "image-update.shop_db.")
	})
}

func TestFailedSnapshotStopsADeployButNoRollback(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1, Workers: 1}, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name db --constraint node.role==worker --mount src=data,dst=/data --image-updates notify app:1", 0, "")
		second := s.Registry.Push("app:1", "second")
		s.Run("", "service update -q --image app:1 db", 0, "")
		s.Crash(s.Nodes["w1"])
		third := s.Registry.Push("app:1", "third")
		s.Run("", "service update -d --image app:1 db", 1, "turn off its image updates in the same change")
		s.ExpectImage("db", second)
		s.Run("", "service rollback -d db", 0, "")
		s.ExpectImage("db", s.First)
		s.Run("", "service update -d --image app:1 --image-updates=off db", 0, "")
		s.ExpectImage("db", third)
	})
}

func TestStackRollbackUndoesOnlyItsRevision(t *testing.T) {
	const updates = `mode: apply, schedule: "@every 2m"`
	for name, update := range map[string]func(scenario.ImageScene){
		"image update":   scenario.ImageScene.PassCheck,
		"service update": func(s scenario.ImageScene) { s.Run("", "service update -q --image app:1 shop_db", 0, "") },
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, 1, func(s scenario.ImageScene) {
				s.Run(shopFile(1, updates), deployShop, 0, "")
				var newest string
				for _, version := range []string{"second", "third"} {
					newest = s.Registry.Push("app:1", version)
					update(s)
				}
				s.Run(shopFile(2, updates), deployShop, 0, "")
				before := s.Service("shop_db").GetSpecVersion()
				out := s.Leader().MusterWith(s.Ctx, "", "stack", "rollback", "-q", "shop")
				if out.Status != 0 || strings.Contains(out.Err, "snapshot") || s.Service("shop_db").GetSpecVersion() != before {
					t.Errorf("the rollback has affected the database: %+v", out)
				}
				s.ExpectImage("shop_db", newest)
			})
		})
	}
}

func TestUndoneImageUpdateMakesAStackRollbackSkipNoDeploy(t *testing.T) {
	const updates = `mode: apply, schedule: "@every 2m"`
	for name, fails := range map[string]bool{"manually": false, "automatically": true} {
		t.Run(name, func(t *testing.T) {
			withShop(t, 1, func(s scenario.ImageScene) {
				s.Run(shopFile(1, updates), deployShop, 0, "")
				if bad := s.Registry.Push("app:1", "bad"); fails {
					s.Script(bad, executortest.Behaviour{StartDelay: 10 * time.Second, StartErr: cannotStart.StartErr})
				}
				s.Run("", "service update-image -d shop_db", 0, "")
				s.Run(shopFile(2, updates), deployShop+" --detach=true", 0, "")
				s.PassCheck()
				if !fails {
					s.Run("", "service rollback -q shop_db", 0, "")
				}
				s.Run(shopFile(3, updates), deployShop, 0, "")
				s.Run("", "stack rollback -q shop", 0, "")
				s.Run("", "service inspect shop_web", 0, "RELEASE=2")
				s.ExpectImage("shop_db", s.First)
			})
		})
	}
}

func TestImageUpdateIsARevision(t *testing.T) {
	withShop(t, 1, func(s scenario.ImageScene) {
		file := shopFile(1, `mode: apply, schedule: "@every 2m"`)
		s.Run(file, deployShop, 0, "")
		s.Registry.Push("app:1", "second")
		s.PassCheck()
		s.Run("", "stack history shop", 0, "image update")
		s.Run(file, "stack diff --exit-code -c - shop", 0, "")
		first := s.Snapshots()[0]
		if restore := s.RestoreIn("stack rollback -q shop"); !strings.HasSuffix(restore, first) {
			t.Errorf("got %q, want the snapshot %s", restore, first)
		}
		s.PassCheck()
		s.ExpectImage("shop_db", s.First)
	})
}

func TestImageUpdateAfterAFailedDeployIsNoDrift(t *testing.T) {
	withShop(t, 1, func(s scenario.ImageScene) {
		file := func(image string) string {
			return strings.Replace(shopFile(1, `mode: apply, schedule: "@every 2m"`), `"web:1"`,
				`"`+image+`", deploy: {update_config: {failure_action: rollback}}`, 1)
		}
		s.Run(file("web:1"), deployShop, 0, "")
		s.Script(s.Registry.Push("web:2", "broken"), cannotStart)
		s.Run(file("web:2"), deployShop, command.ExitRolledBack, "")
		s.Registry.Push("app:1", "second")
		s.PassCheck()
		s.Registry.Push("web:3", "fixed")
		s.Run(file("web:3"), deployShop, 0, "")
	})
}

func TestRepeatedDeployOfARejectedImageFails(t *testing.T) {
	const file = `services: {web: {image: "app:1", deploy: {update_config: {failure_action: rollback}}, x-muster: {image_updates: {mode: apply}}}}`
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Run(file, deployShop, 0, "")
		broken := s.Registry.Push("app:1", "broken")
		s.Script(broken, cannotStart)
		s.Run(file, deployShop, command.ExitRolledBack, "")
		s.Run(file, deployShop, command.ExitRolledBack, "retry it with --update-images")
		s.Run(file, "stack diff --exit-code -c - shop", command.ExitDiffers, "")
		s.Run("", "service update -q --image app:1 shop_web", command.ExitRolledBack, "")

		s.Script(broken, executortest.Behaviour{})
		s.Run(file, deployShop+" --update-images", 0, "")
		s.ExpectImage("shop_web", broken)
	})
}

func TestFailedDownloadRejectsNothing(t *testing.T) {
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Run("", "service create -q --name db --mount src=data,dst=/data --image-updates notify app:1", 0, "")
		for version := range 3 {
			s.Update(fmt.Sprint(version), false)
		}
		before := s.ExpectSnapshots("false false false")
		fix := s.Registry.Push("app:1", "fix")
		s.Script(fix, executortest.Behaviour{PrepareErr: fmt.Errorf("pull a layer: 503: %w", errdefs.ErrUnavailable)})
		for range 3 {
			s.Run("", "service update-image -q db", command.ExitRolledBack, "")
			time.Sleep(time.Minute)
		}
		if after := s.ExpectSnapshots("false false false"); strings.Join(after, " ") != strings.Join(before, " ") {
			t.Errorf("the attempts have replaced the snapshots %v with %v", before, after)
		}

		s.Script(fix, executortest.Behaviour{})
		s.Run("", "service update -q --image-updates apply db", 0, "")
		s.PassCheck()
		s.ExpectImage("db", fix)
	})
}

func TestSnapshotBeforeAMigration(t *testing.T) {
	const withoutJob = `{services: {db: {image: "db:1", volumes: ["data:/data"]}}, volumes: {data: {}}}`
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Run(withoutJob, deployShop, 0, "")
		s.PushRelease("first", completes, executortest.Behaviour{}, executortest.Behaviour{})
		s.Run(strings.Replace(migratingFile, "snapshot_before: [data]", "snapshot_before: [logs]", 1), deployShop, command.ExitMisuse, `"logs" is not declared`)
		s.Run(strings.Replace(migratingFile, "data:/data", "data:/data:ro", 1), deployShop, command.ExitMisuse, "no service of the stack writes to volume shop_data")
		s.Run(strings.Replace(migratingFile, "command: worker", "x-muster: {snapshot_before: [data]}", 1), deployShop, command.ExitMisuse, "only a job has it")

		s.Run(migratingFile, deployShop, 0, "")
		s.Run(migratingFile, deployShop, 0, "")
		s.Run("", "stack export shop", 0, "snapshot_before")
		list := s.Snapshots()
		if restore := s.RestoreIn("stack rollback -q shop"); len(list) != 1 || !strings.HasSuffix(restore, list[0]) {
			t.Errorf("got %q with the snapshots %v", restore, list)
		}
	})
}

func TestRollbackNamesTheSnapshotOfTheLastDeparture(t *testing.T) {
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Run(shopFile(1, `mode: apply, schedule: "@every 2m"`), deployShop, 0, "")
		s.Script(s.Registry.Push("app:1", "broken"), cannotStart)
		s.PassCheck()
		s.Registry.Push("app:1", "damaging")
		s.PassCheck()
		newest := s.Snapshots()[1]
		if restore := s.RestoreIn("stack rollback -q shop"); !strings.HasSuffix(restore, newest) {
			t.Errorf("got %q, which discards the writes until the snapshot %s", restore, newest)
		}
	})
}

func TestSharedSnapshotOutlastsAFailedDownload(t *testing.T) {
	const file = `
services:
  db: {image: "db:1", volumes: ["data:/data"], deploy: {update_config: {failure_action: rollback}}, x-muster: {image_updates: {mode: notify}}}
  migrate: {image: "app:1", deploy: {mode: replicated-job}, x-muster: {snapshot_before: [data]}}
volumes: {data: {}}`
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Script(s.First, completes)
		s.Run(file, deployShop, 0, "")
		s.Script(s.Registry.Push("app:1", "second"), completes)
		s.Script(s.Registry.Push("db:1", "missing"), executortest.Behaviour{PrepareErr: errdefs.ErrUnavailable})
		s.Run(file, deployShop, command.ExitRolledBack, "")
		s.PassCheck()
		s.Run("", s.RestoreIn("stack rollback -q shop")+" --yes", 0, "")
	})
}

// A leader that is lost between a snapshot and its write leaves a snapshot that no history names.
func TestSnapshotsOfLostWritesDisplaceNone(t *testing.T) {
	withShop(t, 1, func(s scenario.ImageScene) {
		s.Run(shopFile(1, `mode: apply, schedule: "@every 2m"`), deployShop, 0, "")
		s.Registry.Push("app:1", "second")
		s.PassCheck()
		for attempt := range 2 {
			s.Run("", fmt.Sprintf("volume snapshot create --name image-update.shop_db.%d shop_data", attempt), 0, "")
		}
		s.Registry.Push("app:1", "third")
		s.PassCheck()
		s.Run("", s.RestoreIn("stack rollback --plan --to 1 shop")+" --yes", 0, "")

		for _, version := range []string{"fourth", "fifth"} {
			s.Registry.Push("app:1", version)
			s.PassCheck()
		}
		s.ExpectNo("volume snapshot ls shop_data", "image-update.shop_db.1")
	})
}

// TestGolden reads such updates from the files of that release.
func TestImageUpdatesOfFormat5CarryOver(t *testing.T) {
	const file = `
services:
  db: {image: "app:1", volumes: ["data:/data"], x-muster: {image_updates: {mode: apply, schedule: "@every 2m"}}}
  web: {image: "web:1", x-muster: {image_updates: {mode: apply, schedule: "@every 2m", min_age: 8m}}}
volumes: {data: {}}`
	withShop(t, 1, func(s scenario.ImageScene) {
		s.StopGracefully(s.Nodes["m1"])
		cluster.FoundedWithFormat(s.Nodes["m1"], format.Fifth)
		s.Restart(s.Nodes["m1"])
		time.Sleep(time.Minute)
		s.Run(file, deployShop, 0, "")
		s.Script(s.Registry.Push("app:1", "broken"), cannotStart)
		s.Registry.Push("web:1", "pending")
		s.PassCheck()
		rolledBack := s.Service("shop_db").GetSpecVersion()

		s.Run("", "swarm upgrade --finalize", 0, "")
		const statuses = "image updates --format {{.Service}}:{{.Status}}"
		time.Sleep(6 * time.Minute)
		s.Run("", statuses, 0, "shop_web:outdated: waits for the minimum age")
		s.PassCheck()
		s.Run("", statuses, 0, "shop_db:rolled back\nshop_web:up to date")
		s.Run("", "volume snapshot ls --format {{.Held}} shop_data", 0, "true")
		if s.Service("shop_db").GetSpecVersion() != rolledBack {
			t.Error("the rejected image was applied again")
		}
	})
}
