package schedules

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
)

const (
	shopDeploy = "stack deploy --on-drift overwrite --update-images -c - shop"
	// migrationWait ends the wait for a migration that a fault prevents.
	migrationWait = 30 * time.Second
)

// deployFaults returns the steps that deploy a new version of the application, and interfere with that deploy.
func (s *shop) deployFaults() []fault {
	return []fault{
		{"deploy that also changes the database", func(step) {
			s.editApp(shopImage{})
			s.dbSetting++
			s.deployAndCheck(s.client())
		}},
		{"second deploy during a migration", func(step) {
			s.startMigration(shopImage{})
			s.editApp(shopImage{})
			s.deployAndCheck(s.client())
		}},
		{"rollback of a failed job", func(step) {
			s.failMigration()
			s.rollBack("service rollback -d shop_migrate")
		}},
		{"scaling while halfway", func(st step) {
			if st.rand.IntN(2) == 0 {
				s.failMigration()
			} else {
				s.startMigration(shopImage{})
			}
			s.muster("service scale -d shop_web=3 shop_worker=2")
		}},
		{"crash of the leader during a deploy", s.deployAndCrashLeader},
	}
}

// editApp changes a variable of the migration, web and worker. It also pushes a new version of their image, unless that
// would replace a damaging version before it has run.
func (s *shop) editApp(image shopImage) {
	s.intervened = true
	s.appSetting++
	if !s.latest.damages && !s.hasPendingDamage() {
		s.failDownloads(nil)
		image.tag = "app:1"
		s.push(image)
	}
}

// hasPendingDamage reports whether a damaging migration has yet to run, or to be undone. A blocked rollout can postpone it
// to a later schedule.
func (s *shop) hasPendingDamage() (has bool) {
	s.rows.between(func() { has = s.rows.damaging[s.pinnedApp] || len(s.rows.damagedBy) > 0 })
	return has
}

// startMigration deploys a new version, and returns when a migration runs.
func (s *shop) startMigration(image shopImage) {
	s.editApp(image)
	s.muster(shopDeploy + " --detach=true")
	awaitMigration(func() bool { return len(s.hostsOf("shop_migrate")) > 0 })
}

// failMigration deploys a version whose migration fails, and returns when it has failed.
func (s *shop) failMigration() {
	s.startMigration(shopImage{exitsIn: "shop_migrate"})
	awaitMigration(func() bool { return job.Current(s.Service("shop_migrate").GetJob()).GetState() == job.Failed })
}

func awaitMigration(isReached func() bool) {
	for start := time.Now(); !isReached() && time.Since(start) < migrationWait; {
		time.Sleep(observationInterval)
	}
}

// deployAndCheck waits for a deploy, and checks the versions if it succeeds.
func (s *shop) deployAndCheck(client *cluster.Node) {
	if s.musterOn(client, shopDeploy).Status == 0 {
		s.violation = errors.Join(s.violation, s.checkDeployed())
	}
}

// deployAndCrashLeader runs the deploy on another manager, if there is one, so that it continues without the leader.
func (s *shop) deployAndCrashLeader(st step) {
	leader := s.client()
	client := leader
	if i := slices.IndexFunc(s.nodes, func(n *cluster.Node) bool { return n != leader && s.StateOn(n) != nil }); i >= 0 {
		client = s.nodes[i]
	}
	delay, outage := upTo(st.rand, 15*time.Second), upTo(st.rand, 10*time.Second)
	s.notef("%s crashes in %s, for %s", leader.Name, delay, outage)
	var crash sync.WaitGroup
	crash.Go(func() {
		time.Sleep(delay)
		s.Crash(leader)
		time.Sleep(outage)
		s.Restart(leader)
	})
	defer crash.Wait()
	s.editApp(shopImage{})
	s.deployAndCheck(client)
}

// withdrawDatabase returns the database's tag to the version that runs, and deploys. While the tag has a broken
// version, every deploy fails before its migration.
func (s *shop) withdrawDatabase() {
	s.notef("withdraw the broken database")
	s.Registry.MoveTag("db:1", pod.Pinned(s.Service("shop_db").GetImages(), "db:1"))
	s.deployAndCheck(s.client())
}

// rollBack runs a rollback command, which may stop a migration.
func (s *shop) rollBack(line string) {
	s.migrations.duringRollback(func() { s.muster(line) })
}
