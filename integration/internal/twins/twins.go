package twins

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/integration/healthy"
)

const (
	// noise covers the scheduling delays of a busy host. It is less than the 10 s of a guard's shortest wait.
	noise = 7 * time.Second
	// operationTimeout ends a command that a guard holds.
	operationTimeout = 4 * time.Minute
	// holdTimeout is the time after which an operator overrides a guard that still waits.
	holdTimeout = 150 * time.Second
	// serviceTimeout is the part of an operation in which the endpoints have to serve again.
	serviceTimeout = time.Minute
	// concurrentPairs keeps two cores busy, but does not starve the nodes.
	concurrentPairs = 16
	// probeInterval gives the traffic check enough requests for a verdict.
	probeInterval = 250 * time.Millisecond
)

// operation changes a deployment, and waits for the result.
type operation struct {
	name string
	// change, if set, edits the desired state before the operation runs.
	change func(*deployment)
	run    func(deployer, context.Context) error
	// needsOverride, if set, reports whether a workload needs the override for this operation.
	needsOverride func(healthy.Workload) bool
	// crowded is set if all tasks of the cluster are replaced at once.
	crowded bool
}

var (
	update = operation{
		name: "update", run: deployer.update,
		needsOverride: func(w healthy.Workload) bool { return w.NeedsOverride },
		change:        func(d *deployment) { d.number = 2 },
	}
	restart   = operation{name: "restart", run: deployer.restart}
	scaleUp   = operation{name: "scale up", run: deployer.scale, change: func(d *deployment) { d.replicas++ }}
	scaleDown = operation{name: "scale down", run: deployer.scale, change: func(d *deployment) { d.replicas-- }}
	rotate    = operation{name: "secret rotation", run: deployer.rotate, change: func(d *deployment) { d.secret = 2 }}
	rollBack  = operation{
		name: "rollback", run: deployer.rollBack,
		needsOverride: func(w healthy.Workload) bool { return w.UndoNeedsOverride },
		change:        func(d *deployment) { d.number, d.secret = 1, 1 },
	}
)

// Compare takes the workloads of a table and their twins through all operations.
func Compare(t *testing.T, table []healthy.Workload) {
	t.Helper()
	workloads := selectWorkloads(t, table)
	c := startCluster(t, workloads)
	pairs := forEach(c.newPairs(workloads), concurrentPairs, func(p *pair) {
		p.create()
		p.startClients(probeInterval)
		p.compare(update, restart)
		if p.guarded.Replicas > 0 {
			p.compare(scaleUp, scaleDown)
		}
	})

	c.prepareDrain()
	// All workloads have clients during the drain, so each gets fewer requests.
	drainProbeInterval := probeInterval * time.Duration(1+len(pairs)/concurrentPairs)
	var probed sync.WaitGroup
	for _, p := range pairs {
		probed.Go(func() { p.startClients(drainProbeInterval) })
	}
	probed.Wait()
	remaining := sync.OnceValues(c.drainWorkers)
	awaitDrain := func(d deployer, ctx context.Context) error { return d.awaitDrain(ctx, remaining) }
	drain := operation{name: "drain", run: awaitDrain, crowded: true}
	pairs = forEach(pairs, len(pairs), func(p *pair) { p.compare(drain) })
	c.setAvailability("active", c.workers()...)

	pairs = forEach(pairs, concurrentPairs, func(p *pair) {
		p.startClients(probeInterval)
		p.compare(rotate, rollBack)
	})
	t.Logf("%d of %d workloads passed", len(pairs), len(workloads))
}

// selectWorkloads skips the test if only the other table has selected rows.
func selectWorkloads(t *testing.T, table []healthy.Workload) []healthy.Workload {
	t.Helper()
	pattern := os.Getenv("MUSTER_WORKLOADS")
	names, err := regexp.Compile(pattern)
	if err != nil {
		t.Fatalf("MUSTER_WORKLOADS: %v", err)
	}
	isOmitted := func(w healthy.Workload) bool { return !names.MatchString(w.Name) }
	if len(slices.DeleteFunc(slices.Concat(healthy.Workloads(), healthy.Changes(), table), isOmitted)) == 0 {
		t.Fatalf("no workload matches %q", pattern)
	}
	selected := slices.DeleteFunc(table, isOmitted)
	if len(selected) == 0 {
		t.Skip("MUSTER_WORKLOADS selects no row of this table")
	}
	return selected
}

// forEach runs a phase for each pair, and returns the pairs that have passed.
func forEach(pairs []*pair, concurrency int, phase func(*pair)) []*pair {
	var group errgroup.Group
	group.SetLimit(concurrency)
	for _, p := range pairs {
		group.Go(func() error {
			phase(p)
			p.endPhase()
			return nil
		})
	}
	_ = group.Wait() // the pairs report their own failures
	return slices.DeleteFunc(pairs, func(p *pair) bool { return p.failed })
}

// pair is a workload and its twin. After a failure, the two are no longer comparable, so the pair does nothing more.
type pair struct {
	t             *testing.T
	name          string
	guarded, twin *deployment
	failed        bool
}

func (c *cluster) newPairs(workloads []healthy.Workload) (pairs []*pair) {
	for i, w := range workloads {
		pairs = append(pairs, &pair{t: c.t, name: w.Name, guarded: c.newDeployment(w, i, true), twin: c.newDeployment(w, i, false)})
	}
	return pairs
}

func (p *pair) create() {
	p.both("creation", func(ctx context.Context, d *deployment) error { return d.deployer.create(ctx) })
}

func (p *pair) errorf(format string, args ...any) {
	p.t.Helper()
	p.failed = true
	p.t.Errorf("%s: %s", p.name, fmt.Sprintf(format, args...))
}

// both runs a step for the two deployments concurrently.
func (p *pair) both(name string, step func(context.Context, *deployment) error) {
	if p.failed {
		return
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), operationTimeout+p.guarded.extraTime)
	defer cancel()
	twinResult := make(chan error)
	go func() { twinResult <- step(ctx, p.twin) }()
	if err := step(ctx, p.guarded); err != nil {
		p.errorf("%s failed with guards: %v\n%s", name, err, p.guarded.describe())
	}
	if err := <-twinResult; err != nil {
		p.errorf("%s failed without guards: %v\n%s", name, err, p.twin.describe())
	}
}

// endPhase stops the clients. It removes a pair that has failed, because its tasks could hold up the drain.
func (p *pair) endPhase() {
	for _, d := range []*deployment{p.guarded, p.twin} {
		d.stopClients()
		if !p.failed {
			continue
		}
		if err := d.deployer.remove(p.t.Context()); err != nil {
			p.t.Log(err)
		}
	}
}

func (p *pair) startClients(interval time.Duration) {
	p.both("probing", func(ctx context.Context, d *deployment) error {
		d.interval = interval
		d.syncClients()
		return d.awaitService(ctx)
	})
}

// compare runs the operations in turn, and compares the outages of each.
func (p *pair) compare(operations ...operation) {
	for _, op := range operations {
		if p.failed {
			return
		}
		start := time.Now()
		p.both(op.name, op.perform)
		var outages strings.Builder
		for endpoint, probes := range p.guarded.clients {
			if endpoint.Stale {
				continue
			}
			guarded, twin := probes.longestOutage(start), p.twin.clients[endpoint].longestOutage(start)
			comparison := fmt.Sprintf("%s was down for %.1f s, and for %.1f s without guards",
				endpoint.Name+endpoint.Path, guarded.Seconds(), twin.Seconds())
			if guarded.Duration+twin.Duration > 0 {
				outages.WriteString("; " + comparison)
			}
			if guarded.Duration > twin.Duration+endpoint.Interval+op.tolerance(p.twin) {
				p.errorf("%s: %s: %v", op.name, comparison, guarded.cause)
			}
		}
		p.t.Logf("%s: %s took %.0f s%s", p.name, op.name, time.Since(start).Seconds(), &outages)
	}
}

// tolerance returns the difference between two outages that chance can explain. In a crowd, the tasks start in a random
// order. The starts of a workload's replicas then overlap or do not, and a task that has stopped first waits for its turn.
func (op operation) tolerance(d *deployment) time.Duration {
	if !op.crowded {
		return noise
	}
	if d.Order == "stop-first" {
		return operationTimeout
	}
	var startTime time.Duration
	for _, l := range d.version().Listeners {
		startTime = max(startTime, l.Delay+l.WarmUp+l.Gap)
	}
	return noise + startTime
}

func (op operation) perform(ctx context.Context, d *deployment) error {
	if op.change != nil {
		op.change(d)
	}
	d.syncClients()
	attempt := op.run
	if op.needsOverride != nil && op.needsOverride(d.Workload) && d.guarded {
		attempt = func(_ deployer, ctx context.Context) error { return op.runWithOverride(ctx, d) }
	}
	if err := attempt(d.deployer, ctx); err != nil {
		return err
	}
	return d.awaitService(ctx)
}

// runWithOverride overrides the guards if they fail the operation, or hold it for holdTimeout.
func (op operation) runWithOverride(ctx context.Context, d *deployment) error {
	limited, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	err := op.run(d.deployer, limited)
	if err == nil {
		return nil
	}
	d.t.Logf("%s: overriding the guards after %v", d.Name, err)
	return d.muster(ctx, "service", "resume", "--ignore-guards", d.service)
}

// awaitService waits until each endpoint serves the desired state.
func (d *deployment) awaitService(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, serviceTimeout+d.extraTime)
	defer cancel()
	since, identity := time.Now(), healthy.Identity(strconv.Itoa(d.number), strconv.Itoa(d.secret))
	var errs []error
	for endpoint, probes := range d.clients {
		if endpoint.Stale {
			continue
		}
		// One success is enough for an occasional client, and for a port that only the lock holder opens.
		streak := 8
		needsLock := func(l healthy.Listener) bool { return l.Locked && l.Port == endpoint.Port }
		if endpoint.Interval > 0 || slices.ContainsFunc(d.version().Listeners, needsLock) {
			streak = 1
		}
		if err := probes.await(ctx, since, identity, streak); err != nil {
			errs = append(errs, fmt.Errorf("%s does not serve %s: %w", endpoint.Name, identity, err))
		}
	}
	return errors.Join(errs...)
}
