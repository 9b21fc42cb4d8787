package schedules

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	// shopPeriod is the schedule of the image updates in shopStack.
	shopPeriod = 30 * time.Second
	// The images of notes declare a volume.
	shopStack = `
x-follows: &follows {image_updates: {mode: apply, schedule: "@every 30s"}}
x-reverts: &reverts {failure_action: rollback}
services:
  db:
    image: "db:1"
    environment: {SETTING: "%[3]d"}
    volumes: ["data:/data"]
    deploy: {update_config: *reverts}
    x-muster: *follows
  migrate:
    image: "app:1"
    environment: {SETTING: "%[4]d"}
    restart: "no"
    depends_on: [db]
    x-muster: {snapshot_before: [data]}
  web:
    image: "app:1"
    depends_on: {migrate: {condition: service_completed_successfully}}
    environment: {REPLICAS: "%[1]d", SETTING: "%[4]d"}
    deploy: {replicas: %[1]d, update_config: *reverts}
    x-muster: *follows
  worker: {image: "app:1", environment: {SETTING: "%[4]d"}, deploy: {update_config: *reverts}}
  notes: {image: "notes:1", deploy: {update_config: *reverts}, x-muster: *follows}
  front: {image: "front:1", environment: {RELEASE: "%[2]d"}}
volumes: {data: {}}`
)

// shopImage is a kind of version that is pushed to a tag.
type shopImage struct {
	tag string
	// exitsIn is the service in which the image exits with an error, or "".
	exitsIn string
	damages bool
}

var (
	shopImages = [schedulesPerCluster]shopImage{
		{tag: "db:1"},
		{tag: "db:1", damages: true},
		{tag: "db:1", damages: true, exitsIn: "shop_db"},
		{tag: "app:1"},
		{tag: "app:1", exitsIn: "shop_worker"},
		{tag: "app:1", damages: true},
		{tag: "app:1", damages: true, exitsIn: "shop_web"},
		{tag: "app:1", damages: true, exitsIn: "shop_migrate"},
		{tag: "notes:1"},
		{tag: "notes:1", exitsIn: "shop_notes"},
	}
	// shopFollowers has the service whose image updates move each tag.
	shopFollowers = map[string]string{"db:1": "shop_db", "app:1": "shop_web", "notes:1": "shop_notes"}
	restoreAdvice = regexp.MustCompile(`(backup restore (?:--node \w+ )?shop_data )([\w.-]+\d)(?:"? \(that undoes several updates; .*? use (\S+))?`)
)

// shop is a test cluster (see trial) that runs shopStack.
type shop struct {
	*trial
	rows                      *shopRows
	migrations                *shopMigrations
	pushes, deploys, replicas int
	// dbSetting is a variable of the database, and appSetting one of the services of app:1.
	dbSetting, appSetting int
	// violation is the result of the checks that follow a deploy.
	violation error
	// latest is the last version that was pushed, and pinned is its reference.
	latest shopImage
	pinned string
	// pinnedApp is the last version of app:1.
	pinnedApp string
	// advice has the restore commands that muster has printed during this schedule.
	advice []string
	// intervened is set if a command has changed a service during this schedule's release, or a pending one.
	intervened bool
	recoveries int
}

func withShop(t *testing.T, cfg cluster.Config, f func(*shop)) {
	t.Helper()
	withTrial(t, cfg, func(tr *trial) {
		s := &shop{trial: tr, replicas: 1, rows: &shopRows{damaging: make(map[string]bool)}, migrations: newShopMigrations()}
		var model sync.WaitGroup
		ctx, stop := context.WithCancel(tr.ctx)
		model.Go(func() { s.rows.run(tr, ctx.Done()) })
		model.Go(func() { s.migrations.run(ctx, tr) })
		defer model.Wait()
		defer stop()
		for tag := range shopFollowers {
			s.push(shopImage{tag: tag})
		}
		if out := s.muster("stack deploy -q -c - shop"); out.Status != 0 {
			tr.T().Fatalf("the first deploy: %+v", out)
		}
		f(s)
	})
}

// client returns the leader if there is one.
func (s *shop) client() *cluster.Node {
	i := slices.IndexFunc(s.nodes, func(n *cluster.Node) bool { return s.Up(n) && n.Faults.Leads() })
	return s.nodes[max(i, 0)]
}

func (s *shop) muster(line string) cluster.Output { return s.musterOn(s.client(), line) }

// musterOn runs a command with the stack's file as its input. During faults it may fail.
func (s *shop) musterOn(n *cluster.Node, line string) cluster.Output {
	ctx, cancel := context.WithTimeout(s.ctx, recoveryTimeout)
	defer cancel()
	out := n.MusterWith(ctx, fmt.Sprintf(shopStack, s.replicas, s.deploys, s.dbSetting, s.appSetting), strings.Fields(line)...)
	s.notef("  muster %s: exit status %d %s", line, out.Status, strings.TrimSpace(out.Err))
	for _, match := range restoreAdvice.FindAllStringSubmatch(out.Out+out.Err, -1) {
		for _, snapshot := range match[2:] { // the owner knows which update has damaged the data
			if command := match[1] + snapshot; snapshot != "" && !slices.Contains(s.advice, command) {
				s.advice = append(s.advice, command)
			}
		}
	}
	return out
}

func (s *shop) push(image shopImage) {
	s.pushes++
	s.latest, s.pinned = image, s.Registry.Push(image.tag, fmt.Sprint(s.pushes))
	s.notef("push %+v as %.22s", image, s.pinned)
	switch image.tag {
	case "notes:1":
		s.Registry.DeclareVolumes(s.pinned, "/notes")
	case "app:1":
		s.pinnedApp = s.pinned
	}
	s.rows.between(func() { s.rows.damaging[s.pinned] = image.damages })
	s.failDownloads(nil)
}

// failDownloads scripts the latest version. Its downloads fail unless err is nil.
func (s *shop) failDownloads(err error) {
	b := executortest.Behaviour{PrepareDelay: time.Second, PrepareErr: err, StopCode: stoppedCode}
	s.Script(s.pinned, b)
	b.ExitAfter = 3 * time.Second
	s.ScriptService("shop_migrate", s.pinned, b)
	b.Exit = executor.Exit{Code: 1}
	s.ScriptService(s.latest.exitsIn, s.pinned, b)
}

// faults returns the steps that can interrupt a release.
func (s *shop) faults() []fault {
	general := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
		return !slices.Contains([]string{"crash", "power loss", "isolation", "connections reset"}, f.name)
	})
	change := func(line string) {
		s.intervened = true
		s.muster(line)
	}
	deploy := func(st step) {
		s.deploys++
		s.replicas = 1 + st.rand.IntN(2)
		change("stack deploy --detach=true --on-drift overwrite -c - shop")
	}
	rollBack := func(step) {
		s.intervened = true
		s.rollBack("stack rollback --detach --on-drift overwrite shop")
	}
	return slices.Concat(general, s.deployFaults(), []fault{
		{"power loss of the database", func(step) {
			for _, n := range s.hostsOf("shop_db") {
				s.PowerOff(n)
			}
		}},
		{"failed checks", func(step) { s.Registry.FailChecks(errdefs.ErrUnavailable) }},
		{"failed downloads", func(step) { s.failDownloads(errdefs.ErrUnavailable) }},
		{"deploy", deploy},
		{"rollback", rollBack},
		{"deploy and rollback", func(st step) {
			deploy(st)
			time.Sleep(upTo(st.rand, 10*time.Second))
			rollBack(st)
		}},
		{"restart of a service", func(st step) {
			change("service update -d --force " + pick(st.rand, []string{"shop_db", "shop_worker", "shop_notes"}))
		}},
	})
}

// release pushes a version, disturbs its rollout, repairs the cluster and checks the rules.
func (s *shop) release(r *rand.Rand, image shopImage) error {
	var earlier []string
	s.rows.between(func() { earlier = slices.Clone(s.rows.orders) })
	s.advice = nil
	s.intervened = s.intervened && s.hasPendingDamage()
	s.push(image)
	switch r.IntN(4) {
	case 0:
		s.muster("service update-image -d " + shopFollowers[image.tag])
	case 1:
		s.muster("stack deploy --detach=true --on-drift overwrite --update-images -c - shop")
	default:
		time.Sleep(time.Until(time.Now().Truncate(shopPeriod).Add(shopPeriod)))
	}
	for range stepsPerSchedule {
		// A step hits the snapshot, the migration, the rollout or the time after it.
		time.Sleep(upTo(r, pick(r, []time.Duration{20 * time.Millisecond, 5 * time.Second, 20 * time.Second})))
		s.deck = []fault{pick(r, s.faults())}
		if n := s.inject(r); r.IntN(2) == 0 {
			time.Sleep(upTo(r, 2*nodeDownDelay))
			s.notef("%s: repair", n.Name)
			s.repair(n)
		}
	}
	s.notef("repair all")
	s.repair(s.nodes...)
	s.Registry.FailChecks(nil)
	s.failDownloads(nil)
	time.Sleep(shopPeriod)
	if err := s.check(earlier); err != nil {
		return err
	}
	if image.exitsIn != "shop_db" || r.IntN(3) == 0 {
		return nil
	}
	s.rows.between(func() { earlier = slices.Clone(s.rows.orders) })
	s.withdrawDatabase()
	if s.hasPendingDamage() { // that deploy has run a migration that was waiting
		s.intervened = true
		return s.check(earlier)
	}
	return nil
}

// TestBulkStackSchedules releases each of shopImages under faults. It takes the settings of TestBulkOperatorSchedules.
func TestBulkStackSchedules(t *testing.T) {
	needs.Bulk(t)
	seed, want := uint64(1), setting(t, "MUSTER_SCHEDULES", 3*schedulesPerCluster)
	if os.Getenv("MUSTER_SCHEDULES") != "" {
		seed = rand.Uint64N(1e9)
	}
	seed = setting(t, "MUSTER_TEST_SEED", seed)
	for planned := uint64(0); planned < want; planned += schedulesPerCluster {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			cfg := pick(r, []cluster.Config{{Managers: 3, Seed: seed}, {Managers: 1, Workers: 1, Seed: seed}})
			withShop(t, cfg, func(s *shop) {
				for _, i := range r.Perm(len(shopImages)) {
					if err := s.release(fork(r), shopImages[i]); err != nil {
						s.T().Fatalf("%v\n%s\n%s", err, s.describe(), replayHint(t, seed, schedulesPerCluster, 5))
					}
				}
				s.T().Logf("%d managers, %d recoveries from damage", cfg.Managers, s.recoveries)
			})
		})
		seed = rand.New(rand.NewPCG(seed, 2)).Uint64N(1e9)
	}
}

// TestStackRulesCanFail violates each rule on purpose.
func TestStackRulesCanFail(t *testing.T) {
	for name, c := range map[string]struct {
		sabotage func(*shop)
		want     error
	}{
		"no snapshot": {want: errRowMissing, sabotage: func(s *shop) {
			s.push(shopImage{tag: "db:1", damages: true})
			s.muster("service update -q --image-updates off --image db:1 shop_db")
		}},
		"deleted anonymous volume": {want: errRowMissing, sabotage: func(s *shop) {
			s.muster("service update -q --force shop_notes")
			time.Sleep(shopQuiet)
			s.muster("volume rm " + s.muster("volume ls -q --filter name=shop_notes").Out)
		}},
		"no migration": {want: errNotMigrated, sabotage: func(s *shop) {
			s.push(shopImage{tag: "app:1"})
			s.muster("service update -q --image app:1 shop_web")
		}},
		"worker before the migration": {want: errNotMigrated, sabotage: func(s *shop) {
			s.push(shopImage{tag: "app:1"})
			s.muster("service update -q --image app:1 shop_worker")
		}},
		"stopped migration": {want: errMigrationStopped, sabotage: func(s *shop) {
			s.startMigration(shopImage{})
			time.Sleep(time.Second)
			for _, task := range s.Tasks("shop_migrate") {
				s.nodes[0].Runtime.End(task.GetId(), executor.Exit{Code: stoppedCode})
			}
		}},
		"incomplete deploy": {want: errDeployIncomplete, sabotage: func(s *shop) {
			s.muster("service update -q --env-add SETTING=other shop_worker")
			s.violation = s.checkDeployed()
		}},
		"two versions": {want: errTwoVersions, sabotage: func(s *shop) {
			s.muster("service update -q --image app:2 shop_worker")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, cluster.Config{Managers: 1}, func(s *shop) {
				time.Sleep(shopQuiet)
				earlier := storedRows(s.nodes, "shop_data")
				c.sabotage(s)
				if err := s.check(earlier); !errors.Is(err, c.want) {
					s.T().Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}
