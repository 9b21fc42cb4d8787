package schedules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

const (
	// stoppedCode is the exit status of a migration that has received its stop signal.
	stoppedCode = 128 + 15
	// observationInterval is much shorter than the life of any container of the stack shop.
	observationInterval = 200 * time.Millisecond
)

// shopMigrations observes the containers of the stack shop, and checks the order of migrations and code.
type shopMigrations struct {
	mu sync.Mutex
	// completedAt has the time of the first successful migration of each pinned image.
	completedAt map[string]time.Time
	// displaced has the tasks whose node was marked down while they ran.
	displaced map[string]bool
	// rolledBackAt is the end of the last rollback command, or a future time while one runs.
	rolledBackAt time.Time
	violation    error
}

func newShopMigrations() *shopMigrations {
	return &shopMigrations{completedAt: make(map[string]time.Time), displaced: make(map[string]bool)}
}

// run observes the containers until ctx is done.
func (m *shopMigrations) run(ctx context.Context, tr *trial) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	seen := make(map[string]time.Time) // the last start, by task
	for ; ctx.Err() == nil; time.Sleep(observationInterval) {
		for _, n := range tr.nodes {
			for _, c := range cluster.Containers(n) {
				id, service := c.Task.GetId(), c.Task.GetServiceName()
				if service == "shop_migrate" {
					m.checkNode(tr, c)
				}
				if seen[id].Equal(c.StartedAt) {
					continue
				}
				seen[id] = c.StartedAt
				switch service {
				case "shop_migrate":
					watchers.Go(func() { m.awaitExit(ctx, n, c) })
				case "shop_web", "shop_worker":
					m.checkStart(c)
				}
			}
		}
	}
}

func (m *shopMigrations) checkNode(tr *trial, c cluster.Container) {
	st := tr.State()
	if st == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if n, _ := st.Node(c.Task.GetNodeId()); lifecycle.Down(n) {
		m.displaced[c.Task.GetId()] = true
	}
}

// awaitExit records the end of a migration. Only a rollback command or the loss of its node may stop it.
func (m *shopMigrations) awaitExit(ctx context.Context, n *cluster.Node, c cluster.Container) {
	exit, err := n.Runtime.Wait(ctx, c.Task.GetId())
	if err != nil {
		return // the test has ended
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	image := pinnedImage(c)
	mayStop := m.displaced[c.Task.GetId()] || m.rolledBackAt.After(c.Task.GetCreatedAt().AsTime())
	switch {
	case exit.Code == 0 && m.completedAt[image].IsZero():
		m.completedAt[image] = time.Now()
	case exit.Code == stoppedCode && !mayStop:
		m.violation = errors.Join(m.violation, fmt.Errorf("%w: %.22s at %s", errMigrationStopped, image, time.Now().Format("15:04:05.000")))
	}
}

// checkStart also applies to a rollback, which runs no job and must therefore choose a migrated version.
func (m *shopMigrations) checkStart(c cluster.Container) {
	service, image := c.Task.GetServiceName(), pinnedImage(c)
	m.mu.Lock()
	defer m.mu.Unlock()
	if completedAt, isMigrated := m.completedAt[image]; !isMigrated || completedAt.After(c.StartedAt) {
		m.violation = errors.Join(m.violation, fmt.Errorf("%w: %s with %.22s at %s", errNotMigrated, service, image, c.StartedAt.Format("15:04:05.000")))
	}
}

func (m *shopMigrations) hasCompleted(image string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.completedAt[image].IsZero()
}

// duringRollback calls f, which may stop the migrations that exist by its end.
func (m *shopMigrations) duringRollback(f func()) {
	set := func(t time.Time) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.rolledBackAt = t
	}
	set(time.Now().Add(time.Hour))
	f()
	set(time.Now())
}

func (m *shopMigrations) check() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.violation
}

// checkDeployed applies the rule for a deploy that has just exited with 0. It ignores the containers that the cluster has
// given up, such as those of a lost node.
func (s *shop) checkDeployed() error {
	st, migration := s.State(), s.Service("shop_migrate")
	if st == nil {
		return nil
	}
	want := map[string]string{"shop_db": fmt.Sprint("SETTING=", s.dbSetting)}
	want["shop_web"] = fmt.Sprint("SETTING=", s.appSetting)
	want["shop_worker"] = want["shop_web"]
	for _, n := range s.nodes {
		for _, c := range cluster.Containers(n) {
			service := c.Task.GetServiceName()
			task, _ := st.Task(c.Task.GetId())
			node, _ := st.Node(c.Task.GetNodeId())
			if want[service] == "" || task == nil || !lifecycle.Wanted(task) || lifecycle.Down(node) {
				continue
			}
			env := pod.Main(c.Task.GetSpec()).GetEnv()
			hasImage := service == "shop_db" || pinnedImage(c) == pod.Pinned(migration.GetImages(), "app:1")
			if !hasImage || !slices.Contains(env, want[service]) {
				return fmt.Errorf("%w: %s runs %.22s with %q", errDeployIncomplete, service, pinnedImage(c), env)
			}
		}
	}
	return nil
}
