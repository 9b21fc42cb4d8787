package schedules

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	// heartbeatPeriod is longer than the default, because heartbeats are most of the cost of fake time.
	heartbeatPeriod = 3 * time.Second
	// detectionTime is long enough for a node to be marked down.
	detectionTime = 4 * heartbeatPeriod
	// convergeTimeout limits how long the cluster may violate a rule after a step.
	convergeTimeout = 90 * time.Second
	commandTimeout  = 5 * time.Minute
	// tickPeriod is how often the clients send requests and commit rows.
	tickPeriod = time.Second
)

var (
	actions = slices.Concat(
		automaticActions, backupTestActions, failoverActions, forkActions, hostActions, imageActions, joinActions,
		keyActions, leaseActions, localDataActions, localityActions, rehearsalActions, releaseActions, retentionActions,
		recoveryActions, silenceActions,
		spreadActions, standbyActions, startActions, randomTwinActions(), volumeActions,
	)
	repairAction = &action{"repair", 0, always, (*operator).repair}
)

func always(*operator) bool { return true }

// operator runs the services web and db on a cluster. It acts and checks only through commands, the API, clients and
// the hosts' power and cables. Its fields record the results that its actions should have.
type operator struct {
	driver

	managers, workers hosts
	web               website
	twins             twins
	data              protection
	db                *ledger
	traffic           *traffic
	inbox             *inbox
	events            *follower
	stopClients       func()

	// notified is true if the cluster sends notifications to the inbox.
	notified bool
	// crashedAt has the time of each service's last crash.
	crashedAt map[string]time.Time
	// interrupted is true if a fault has hit a command of the current turn.
	interrupted bool
}

// journal collects the outcome of a history. It is safe for concurrent use.
type journal struct {
	mu sync.Mutex
	outcome
}

func (j *journal) notef(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.violation == nil {
		j.transcript = append(j.transcript, time.Now().Format("Jan 02 15:04:05  ")+fmt.Sprintf(format, args...))
	}
}

func (j *journal) reach(b branch) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.reached[string(b)]++
}

// isKnown reports whether a violation is among the known faults, and counts it.
func (j *journal) isKnown(err error) bool {
	i := slices.IndexFunc(knownFaults, func(f knownFault) bool { return errors.Is(err, f.kind) && f.detail.MatchString(err.Error()) })
	if i >= 0 {
		j.reach(branch("known fault: " + knownFaults[i].description))
	}
	return i >= 0
}

// report records the first violation that is not a known fault.
func (j *journal) report(err error) {
	if err == nil || j.isKnown(err) {
		return
	}
	j.notef("# the violation")
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.violation == nil {
		j.violation = err
	}
}

func (j *journal) failed() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.violation != nil
}

func violation(kind error, format string, args ...any) error {
	return fmt.Errorf("%w: %s", kind, fmt.Sprintf(format, args...))
}

// operatorConfig returns a cluster with two workers, a spare host, and hosts for the receiver of notifications and for
// a second cluster.
func operatorConfig(r *rand.Rand) cluster.Config {
	return cluster.Config{
		Managers: pick(r, []int{1, 1, 1, 3}), Workers: 2, Idle: 3, RaftMultiplier: 3, Seed: r.Uint64(),
		Spec: &clusterpb.ClusterSpec{HeartbeatPeriod: durationpb.New(heartbeatPeriod)},
	}
}

func newOperator(d driver) *operator {
	o, c := &operator{driver: d}, d.cluster
	o.crashedAt = make(map[string]time.Time)
	o.data = protection{snapshots: make(map[string]snapshot), former: make(map[string]bool)}
	for _, n := range c.Managers() {
		o.managers = append(o.managers, &host{Node: n})
	}
	o.workers = hosts{{Node: c.Nodes["w1"]}, {Node: c.Nodes["w2"]}, {Node: c.Nodes["i1"], state: spare}}
	o.db, o.traffic = newLedger(o.journal, o.workers), newTraffic(o.journal, o.hosts())
	o.inbox = newInbox(c, c.Nodes["i2"])
	c.StopGracefully(c.Nodes["i1"])
	c.StopGracefully(c.Nodes[copyHost])
	o.events = newFollower(o)
	o.startClients()
	return o
}

// setUp deploys the services, with options that differ between clusters.
func (o *operator) setUp() {
	inPlace := func() string { return pick(o.rand, []string{"", "--restart-in-place"}) }
	o.cluster.Script("postgres", executortest.Behaviour{StopDelay: stopTime})
	o.cluster.Repositories.Delay(transferTime)
	for _, h := range o.workers {
		cluster.SetDiskDelay(h.Node, 100*time.Millisecond)
	}
	// A receiver makes the leader survey the nodes every few seconds, which doubles the cost of fake time.
	if o.notified = o.rand.IntN(1+len(o.managers)) == 0; o.notified {
		o.must("notify add ops --url %s", o.inbox.url)
	}
	o.createWebsite(inPlace())
	o.must("volume create %s data", pick(o.rand, []string{"", "--sharing onewriter"}))
	o.must("service create -q --name db -p %d:5432 %s --mount src=data,dst=/data --mount src=wal,dst=/wal postgres", ports["db"], inPlace())
	o.initializeDatabase()
	o.must("swarm backup keygen key")
	o.must("swarm backup schedule set --volumes --keep %d -R key.pub %s", keptBackups, filepath.Join(o.cluster.WorkDir, "bucket"))
	if o.rand.IntN(3) > 0 && !o.failed() {
		o.setStandby()
	}
	o.check()
}

// startClients starts the clients of both services, and the one that follows events.
func (o *operator) startClients() {
	ctx, cancel := context.WithCancel(o.ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		// Nothing else happens at this offset, so a commit is atomic although the fake runtime cannot freeze a writer.
		time.Sleep(137 * time.Nanosecond)
		for ticks := time.Tick(tickPeriod); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
				o.db.tick()
				o.traffic.tick()
			}
		}
	})
	o.events.start()
	o.stopClients = func() {
		cancel()
		wg.Wait()
		o.events.stop()
	}
}

func (o *operator) finish() {
	o.stopClients()
	o.inbox.close()
}

// take performs a turn if it is possible, and checks the rules.
func (o *operator) take(t turn) {
	if o.failed() || !t.action.possible(o) {
		return
	}
	o.turns = append(o.turns, t)
	o.rand, o.interrupted = rand.New(rand.NewPCG(t.seed, 0)), false
	o.notef("# %d. %s", len(o.turns), t.action.name)
	t.action.do(o)
	o.reach(branch(t.action.name))
	o.check()
}

// hasJust reports whether the current or last turn has the named action.
func (o *operator) hasJust(name string) bool {
	return len(o.turns) > 0 && o.turns[len(o.turns)-1].action.name == name
}

// check checks the five rules.
func (o *operator) check() {
	time.Sleep(tickPeriod + upTo(o.rand, tickPeriod))
	o.await(o.checkServices)
	o.await(o.checkGuardedPorts)
	o.await(o.checkCopies)
	if o.rand.IntN(2) == 0 {
		o.traffic.awaitMinuteOfOutage()
	}
	o.await(o.checkFindings)
	o.await(o.events.check)
}

// repair ends all faults and applies the documented remedies. The checks then require that everything works.
func (o *operator) repair() {
	for _, h := range o.hosts().where((*host).isAway) {
		o.bringBack(h)
	}
	for _, h := range o.workers.where(func(h *host) bool { return h.drained }) {
		o.activate(h)
	}
	if len(o.workers.where((*host).isOnline)) < 2 {
		o.addNode()
	}
	o.repairDatabase()
	if o.web.broken {
		o.deploy(works)
	}
}

// muster runs a command on a manager that is online.
func (o *operator) muster(format string, args ...any) cluster.Output {
	return o.musterOn(pick(o.rand, o.managers.where((*host).isOnline)), fmt.Sprintf(format, args...))
}

func (o *operator) musterOn(h *host, line string) cluster.Output { return o.run(h.Node, "", line) }

// must runs a command that has no reason to fail.
func (o *operator) must(format string, args ...any) bool {
	return o.succeeded(o.muster(format, args...))
}

// succeeded reports whether a command has succeeded. Only an interruption excuses a failure.
func (o *operator) succeeded(out cluster.Output) bool {
	if out.Status != 0 && !o.interrupted {
		o.report(violation(errRefused, "%s", out.Err))
	}
	return out.Status == 0
}

// risk runs a command, and sometimes takes a host away for a while during its first seconds.
func (o *operator) risk(duration time.Duration, format string, args ...any) cluster.Output {
	if o.rand.IntN(3) > 0 || o.hasJust("repair") {
		return o.muster(format, args...)
	}
	return o.interrupt(upTo(o.rand, duration), pick(o.rand, o.hosts().where((*host).isOnline)), fmt.Sprintf(format, args...))
}

// interrupt runs a command, and after a delay takes a host away for a while.
func (o *operator) interrupt(after time.Duration, victim *host, line string) cluster.Output {
	o.interrupted = true
	on := pick(o.rand, o.managers.where((*host).isOnline))
	state, length := pick(o.rand, []hostState{daemonDown, cutOff, poweredOff}), upTo(o.rand, 2*detectionTime)
	var wg sync.WaitGroup
	wg.Go(func() {
		time.Sleep(after)
		o.takeAway(victim, state)
		time.Sleep(length)
		o.reconnect(victim)
	})
	out := o.musterOn(on, line)
	wg.Wait()
	o.await(o.checkNodes)
	if out.Status == 0 {
		o.reach(interruptedSucceeds)
	} else {
		o.reach(interruptedFails)
	}
	return out
}
