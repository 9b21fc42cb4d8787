package rollouts

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor/executortest"
)

// lateStartStack has two kinds of change that take a snapshot. The arguments are the database's tag and role, and the job's tag.
const lateStartStack = `
services:
  db:
    image: "db:%d"
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.role==%s]}}
    x-muster: {image_updates: {mode: notify}}
  migrate:
    image: "app:%d"
    deploy: {mode: replicated-job, placement: {constraints: [node.role==worker]}}
    x-muster: {snapshot_before: [data]}
volumes: {data: {}}`

// lateStartDelay is the duration of the pull and of the start of the second versions.
const lateStartDelay = 8 * time.Second

func isPulling(t *clusterpb.Task) bool { return t.GetStatus().GetState() == lifecycle.Preparing }

func isStarting(t *clusterpb.Task) bool {
	return t.GetDesired() == lifecycle.Running && t.GetStatus().GetState() >= lifecycle.Ready
}

// withNewVersion calls f for each kind of change, shortly after its task has reached a phase.
func withNewVersion(t *testing.T, isReached func(*clusterpb.Task) bool, f func(s scenario.ImageScene, service, snapshot string)) {
	t.Helper()
	for service, files := range map[string]struct{ first, next string }{
		"shop_db": {fmt.Sprintf(lateStartStack, 1, "worker", 1), fmt.Sprintf(lateStartStack, 2, "worker", 1)},
		// The leader can prune this volume while the worker is cut off.
		"shop_migrate": {fmt.Sprintf(lateStartStack, 1, "manager", 1), fmt.Sprintf(lateStartStack, 1, "manager", 2)},
	} {
		t.Run(service, func(t *testing.T) {
			scenario.WithImageScene(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, func(s scenario.ImageScene) {
				s.Registry.Push("db:1", "db 1")
				s.Script(s.Registry.Push("app:1", "code 1"), completes)
				s.Run(files.first, deployShop, 0, "")
				slow := executortest.Behaviour{PrepareDelay: lateStartDelay, StartDelay: lateStartDelay}
				s.Script(s.Registry.Push("db:2", "db 2"), slow)
				s.Script(s.Registry.Push("app:2", "code 2"), slow)
				time.Sleep(time.Minute)
				s.Run(files.next, deployShop+" --detach", 0, "")
				svc := s.Service(service)
				s.Eventually("the new task", func() bool {
					return slices.ContainsFunc(s.Tasks(service), func(task *clusterpb.Task) bool {
						return task.GetSpecVersion() == svc.GetSpecVersion() && isReached(task)
					})
				})
				time.Sleep(time.Second) // the snapshot before a rollback gets another name
				f(s, service, svc.GetHistory()[len(svc.GetHistory())-1].GetSnapshot())
			})
		})
	}
}

// The leader's view is behind the node's, so a task that is still starting may run already.
func TestRollbackHoldsTheSnapshotOfAnUnreportedStart(t *testing.T) {
	for name, outage := range map[string]time.Duration{"late report": lateStartDelay, "node marked down": 3 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			withNewVersion(t, isStarting, func(s scenario.ImageScene, service, snapshot string) {
				s.Isolate(s.Nodes["w1"])
				s.Run("", "service rollback -d "+service, 0, "")
				time.Sleep(outage)
				s.Heal(s.Nodes["w1"])
				time.Sleep(10 * time.Minute)
				s.Run("", "volume snapshot ls --format {{.Name}}={{.Held}} shop_data", 0, snapshot+"=true")
				s.ExpectNo("service why "+service, "before the last update") // the rollback's own snapshot may be damaged
			})
		})
	}
}

func TestRollbackHoldsTheSnapshotIfTheNodeNeverReports(t *testing.T) {
	withNewVersion(t, isStarting, func(s scenario.ImageScene, service, snapshot string) {
		s.Isolate(s.Nodes["w1"])
		s.Run("", "service rollback -d "+service, 0, "")
		time.Sleep(time.Minute)
		s.Run("", "node rm --force w1", 0, "")
		if held := s.Service(service).GetHeldSnapshots(); !slices.Contains(held, snapshot) {
			s.T().Errorf("%s is not among the held snapshots %q", snapshot, held)
		}
	})
}

func TestRollbackDuringAPullKeepsNoSnapshot(t *testing.T) {
	withNewVersion(t, isPulling, func(s scenario.ImageScene, service, snapshot string) {
		s.Run("", "service rollback -d "+service, 0, snapshot+`" (only if the new version has started`)
		time.Sleep(5 * time.Minute)
		s.ExpectNo("volume snapshot ls shop_data", snapshot)
	})
}
