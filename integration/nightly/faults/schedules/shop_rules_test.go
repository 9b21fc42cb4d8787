package schedules

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// shopQuiet is how long a stack must be idle before the checks. It covers the report of an anonymous volume.
	shopQuiet = 12 * time.Second
	// shopPatience ends the wait for a rollout that is blocked.
	shopPatience = 90 * time.Second
)

var (
	errTwoVersions = errors.New("the stack runs two versions of a tag without a finding")
	errNotMigrated = errors.New("a version started before its migration had completed")

	errMigrationStopped = errors.New("a running migration was stopped")
	errDeployIncomplete = errors.New("a deploy exited with 0, and the stack runs two versions")
	errStackDown        = errors.New("a service does not run, and no finding names it")
)

// check applies the rules to a repaired cluster. earlier are the database's rows from before the last push.
func (s *shop) check(earlier []string) error {
	s.settle()
	err := errors.Join(s.violation, s.migrations.check(), s.checkVersions(), s.checkNotes())
	if err != nil { // a recovery would hide the state from the report
		return err
	}
	if err := s.recoverOrders(earlier); err != nil {
		return err
	}
	s.rows.between(func() { err = errors.Join(s.rows.violation, expectStored(s.rows.orders, s.nodes, "shop_data")) })
	return errors.Join(err, s.Invariants.Check())
}

// settle waits until no rollout or run has been in progress for a while.
func (s *shop) settle() {
	start := time.Now()
	for busyAt := start; time.Since(busyAt) < shopQuiet && time.Since(start) < shopPatience; time.Sleep(time.Second) {
		for svc := range s.State().Services() {
			run := job.Current(svc.GetJob())
			if rollout.IsUnderWay(svc.GetUpdate().GetState()) || run != nil && run.GetEndedAt() == nil {
				busyAt = time.Now()
			}
		}
	}
}

func (s *shop) hostsOf(service string) []*cluster.Node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *cluster.Node) bool {
		return !slices.ContainsFunc(cluster.Containers(n), func(c cluster.Container) bool { return c.Task.GetServiceName() == service })
	})
}

// checkVersions compares the containers of the shared tag with the migration.
func (s *shop) checkVersions() error {
	list, err := whypb.NewFindingServiceClient(s.Control()).ListFindings(s.ctx, &whypb.ListFindingsRequest{Quick: true})
	if err != nil {
		return err
	}
	found := findings(list.GetFindings())
	// A deploy whose job fails stays unfinished, and the job is its finding.
	isReported := found.about("shop_migrate", "exited", "cannot-start") || slices.ContainsFunc([]string{"shop_migrate", "shop_web", "shop_worker"}, func(name string) bool {
		return found.about(name, "version-split", "rollout-paused")
	})
	want := s.appVersion()
	for _, n := range s.nodes {
		for _, c := range cluster.Containers(n) {
			if got := pinnedImage(c); strings.HasPrefix(got, "app:") && got != want && !isReported {
				return fmt.Errorf("%w: %s runs %s, want %s", errTwoVersions, c.Task.GetServiceName(), got, want)
			}
		}
	}
	for _, name := range []string{"shop_db", "shop_web", "shop_worker", "shop_notes"} {
		if len(s.hostsOf(name)) == 0 && !found.name(name) {
			return fmt.Errorf("%w: %s", errStackDown, name)
		}
	}
	return nil
}

// appVersion returns the image of the migration. While the migration's new version waits for the database, it returns
// the image that web runs.
func (s *shop) appVersion() string {
	migration := s.Service("shop_migrate")
	if web := s.Serving("shop_web"); len(migration.GetPrerequisites().GetServices()) > 0 && len(web) > 0 {
		return pod.Pinned(web[0].GetImages(), "app:1")
	}
	return pod.Pinned(migration.GetImages(), "app:1")
}

// checkNotes expects the rows of all tasks in the listed anonymous volumes. It then removes those of earlier tasks.
func (s *shop) checkNotes() (err error) {
	var rows []string
	s.rows.between(func() { rows = slices.Clone(s.rows.notes) })
	var names []string
	for range 2 { // a task may just have started
		names = strings.Fields(s.muster("volume ls -q --filter name=shop_notes").Out)
		if err = expectStored(rows, s.nodes, names...); err == nil {
			break
		}
		time.Sleep(shopQuiet)
	}
	for _, name := range names {
		stored := storedRows(s.nodes, name)
		if len(names) > 1 && s.muster("volume rm "+name).Status == 0 {
			s.rows.between(func() {
				s.rows.notes = slices.DeleteFunc(s.rows.notes, func(row string) bool { return slices.Contains(stored, row) })
			})
		}
	}
	return err
}

// recoverOrders follows the guide if a version has damaged the database: it rolls back, and runs the commands that muster
// has printed. They give up the rows since the snapshot, and must bring the earlier ones back.
func (s *shop) recoverOrders(earlier []string) error {
	var culprits []string
	s.rows.between(func() { culprits, s.rows.damagedBy = s.rows.damagedBy, nil })
	if len(culprits) == 0 {
		return nil
	}
	s.muster("findings")
	for _, culprit := range slices.Backward(culprits) {
		s.notef("%.22s has damaged the data", culprit)
		s.rollBackFrom(culprit)
	}
	held := strings.Fields(s.muster("volume snapshot ls --format {{if(.Held)}}{{.Name}}{{end}} shop_data").Out)
	if s.intervened { // a change ends the finding with the advice, and a rollback may return to a much earlier version
		for _, name := range held {
			s.advice = append(s.advice, "backup restore shop_data "+name)
		}
	}
	err := fmt.Errorf("%w: no command names a snapshot", errRowMissing)
	for _, command := range s.advice {
		s.muster(command + " --yes")
		if err = expectStored(earlier, s.nodes, "shop_data"); err == nil {
			break
		}
	}
	if err != nil {
		return err
	}
	s.recoveries++
	s.rows.between(func() { s.rows.orders = storedRows(s.nodes, "shop_data") })
	s.muster("volume snapshot rm --force shop_data " + strings.Join(held, " "))
	return nil
}

// rollBackFrom rolls back the services that have a pinned image.
func (s *shop) rollBackFrom(image string) {
	tag, _, _ := strings.Cut(image, "@")
	for _, name := range []string{"shop_db", "shop_web", "shop_worker", "shop_migrate"} {
		if svc := s.Service(name); pod.Pinned(svc.GetImages(), tag) == image {
			s.rollBack(fmt.Sprintf("service rollback -d --to %d %s", s.specBefore(svc, tag), name))
			s.settle()
		}
	}
}

// specBefore returns the number of a service's last spec that has another version of a tag, and was not rolled back. The
// owner chooses no version whose migration has failed.
func (s *shop) specBefore(svc *clusterpb.Service, tag string) (number uint64) {
	for _, r := range svc.GetHistory() {
		image := pod.Pinned(r.GetImages(), tag)
		isUsable := tag != "app:1" || s.migrations.hasCompleted(image)
		if image != pod.Pinned(svc.GetImages(), tag) && isUsable && r.GetOutcome() != clusterpb.SpecRecord_OUTCOME_ROLLED_BACK {
			number = r.GetNumber()
		}
	}
	return number
}

// describe returns the state of the stack, for a failure.
func (s *shop) describe() string {
	var all []string
	for _, line := range []string{
		"findings", "stack services shop", "stack history shop", "volume snapshot ls shop_data",
		"service history shop_db", "service history shop_migrate", "service history shop_web",
	} {
		all = append(all, s.muster(line).Out)
	}
	return strings.Join(all, "\n")
}
