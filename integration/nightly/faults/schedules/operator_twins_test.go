package schedules

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	// guarded and unguarded are two services that get the same changes. Only the first has the port and traffic checks.
	guarded, unguarded = "guarded", "unguarded"
	// The ports of their tasks. All are published. Clients use sitePort and apiPort, and only sitePort has a route.
	sitePort, debugPort, apiPort, adminPort = 80, 5005, 7000, 9090

	requestPeriod = 200 * time.Millisecond
	// outageTolerance is the difference in downtime that the phases of two equal rollouts can explain.
	outageTolerance = 2 * time.Second
	// verdictDelay is how long the traffic check takes to judge a completed rollout again.
	verdictDelay   = 12 * time.Second
	overrideFlag   = "--ignore-guards"
	statusTimedOut = 5
)

var (
	twinNames = []string{guarded, unguarded}
	twinPorts = []uint16{sitePort, debugPort, apiPort, adminPort}
)

var twinActions = []action{
	{"turn the twins' debug port off or on", 2, canDeploy, withTwins(toggle("LISTEN_5005", "never"))},
	{"turn the twins' leader election on or off", 2, canDeploy, withTwins(toggle("LISTEN_9090", "leader"))},
	{"turn the twins' slow start on or off", 2, canDeploy, withTwins(toggle("LISTEN_80", "20s"))},
	{"turn the twins' warm-up on or off", 2, canDeploy, withTwins(toggle("WARM_UP", "5s"))},
	{"restart the twins", 2, canDeploy, withTwins(func(o *operator) { o.changeTwins("service restart") })},
	{"scale the twins", 2, canDeploy, withTwins((*operator).scaleTwins)},
	{"rotate the twins' secret", 2, canDeploy, withTwins((*operator).rotateTwinSecret)},
	{"roll the twins back", 4, canRollTwinsBack, withTwins((*operator).rollTwinsBack)},
	{"override a held rollout", 2, canDeploy, withTwins(override("LISTEN_7000=never", "pause", statusTimedOut))},
	{"override a paused rollout", 2, canDeploy, withTwins(override("STATUS=500", "pause", statusPaused))},
	{"override an automatic rollback", 2, canDeploy, withTwins(override("STATUS=500", "rollback", statusRolledBack))},
	{"reuse the name of the twins' removed secret", 2, canDeploy, withTwins((*operator).reuseTwinSecretName)},
}

func canRollTwinsBack(o *operator) bool { return canDeploy(o) && o.twins.canRollBack }

// twins is the expected state of the services guarded and unguarded. They run from the first action that needs them.
type twins struct {
	exist, canRollBack bool
	// toggled has the variables that the last change of each has set. A rollback may have undone that change.
	toggled map[string]bool
	builds  int
}

// publishedPort returns the port on which a twin publishes a port of its tasks.
func publishedPort(service string, target uint16) uint16 {
	if service == guarded {
		return 10000 + target
	}
	return 20000 + target
}

// withTwins returns an action that runs while the twins exist and get requests.
func withTwins(do func(*operator)) func(*operator) {
	return func(o *operator) {
		if !o.twins.exist {
			o.createTwins()
		}
		// An earlier fault may have restarted a twin. Its slow start would count as downtime, and as errors of the old version.
		o.await(o.checkTwinsAreWarm)
		ctx, cancel := context.WithCancel(o.ctx)
		var visitor sync.WaitGroup
		visitor.Go(func() { o.visitTwins(ctx) })
		time.Sleep(5 * time.Second) // the traffic check needs responses of the old version
		do(o)
		o.await(o.checkTwinsAreWarm)
		o.await(o.checkFindings) // only successful requests end a finding about errors
		cancel()
		visitor.Wait()
	}
}

func (o *operator) createTwins() {
	o.twins = twins{exist: true, toggled: make(map[string]bool)}
	o.cluster.Script("site", executortest.Behaviour{StopDelay: time.Second})
	cluster.UsePorts(o.cluster, publishedPort(guarded, sitePort), publishedPort(guarded, apiPort))
	o.must("secret create token %s", o.writeToken())
	options := strings.Join([]string{
		pick(o.rand, []string{"--replicas 1", "--replicas 2", "--replicas 3"}),
		pick(o.rand, []string{"", "--update-order start-first --rollback-order start-first"}),
		pick(o.rand, []string{"", "--health-cmd check --health-start-period 10s --health-start-interval 1s"}),
		pick(o.rand, []string{"", "--restart-in-place"}),
	}, " ")
	for _, name := range twinNames {
		line := fmt.Sprintf("--name %s --update-traffic-check=%t --route host=%[1]s.test,tls=off", name, name == guarded)
		for _, target := range twinPorts {
			line += fmt.Sprintf(" -p %d:%d", publishedPort(name, target), target)
		}
		o.must("service create -q --secret token %s %s site", line, options)
	}
}

// writeToken returns the path of a file with a new value for the twins' secret.
func (o *operator) writeToken() string {
	o.twins.builds++
	path := filepath.Join(o.cluster.WorkDir, "token")
	if err := os.WriteFile(path, fmt.Append(nil, o.twins.builds), 0o600); err != nil {
		o.cluster.T().Fatal(err)
	}
	return path
}

// visitTwins sends requests to the routes of both twins, until ctx is done.
func (o *operator) visitTwins(ctx context.Context) {
	for i := 0; wait.Sleep(ctx, requestPeriod); i++ {
		if entries := o.workers.where((*host).isOnline); len(entries) > 0 {
			for _, name := range twinNames {
				cluster.Request(entries[0].Node, name+".test", i)
			}
		}
	}
}

// buildTwins returns a command that deploys a version that has never run.
func (o *operator) buildTwins(flags string) string {
	o.twins.builds++
	return fmt.Sprintf("service update --env-add BUILD=%d %s", o.twins.builds, flags)
}

// toggle returns an action that deploys a new build, which sets a variable or removes it again.
func toggle(variable, value string) func(*operator) {
	return func(o *operator) {
		change := fmt.Sprintf("--env-add %s=%s", variable, value)
		if o.twins.toggled[variable] {
			change = "--env-rm " + variable
		}
		o.twins.toggled[variable] = !o.twins.toggled[variable]
		o.changeTwins(o.buildTwins(change))
		o.twins.canRollBack = true
	}
}

func (o *operator) scaleTwins() {
	o.changeTwins(fmt.Sprint("service update --replicas ", 1+o.rand.IntN(4)))
}

func (o *operator) rollTwinsBack() {
	o.changeTwins("service rollback")
	o.twins.canRollBack = false
}

func (o *operator) rotateTwinSecret() {
	o.must("secret update token %s", o.writeToken())
	if o.rand.IntN(3) == 0 {
		o.disturbRollouts()
	} else {
		o.compareRollouts("service wait")
	}
}

// changeTwins runs a command for each twin, and sometimes takes a host away during the rollouts.
func (o *operator) changeTwins(command string) {
	if o.rand.IntN(3) > 0 {
		o.compareRollouts(command)
		return
	}
	for _, name := range twinNames {
		o.must("%s -d %s", command, name)
	}
	o.disturbRollouts()
}

// compareRollouts runs a command for both twins concurrently. It must succeed for both, and the guards must not add
// downtime.
func (o *operator) compareRollouts(command string) {
	on := pick(o.rand, o.managers.where((*host).isOnline))
	var got, want cluster.Output
	var commands, watcher sync.WaitGroup
	ctx, cancel := context.WithCancel(o.ctx)
	downtime := make(map[string]time.Duration)
	watcher.Go(func() { o.measureDowntime(ctx, downtime) })
	commands.Go(func() { got = o.musterOn(on, command+" -q "+guarded) })
	commands.Go(func() { want = o.musterOn(on, command+" -q "+unguarded) })
	commands.Wait()
	o.await(o.checkTwinsAreWarm) // a command does not always wait for a slow start
	cancel()
	watcher.Wait()
	if o.succeeded(want) && got.Status != 0 {
		o.report(violation(errWorseThanTwin, "%q exits with status %d: %s", command, got.Status, got.Err))
	}
	if downtime[guarded] > downtime[unguarded]+outageTolerance {
		o.report(violation(errWorseThanTwin, "the downtimes are %v", downtime))
	}
	time.Sleep(verdictDelay)
	if !o.failed() && o.isStoppedByGuard(guarded) {
		o.report(violation(errWorseThanTwin, "a guard objects to a healthy version: %v", o.rolloutOf(guarded)))
	}
}

// measureDowntime adds up the time in which each twin serves no client, until ctx is done.
func (o *operator) measureDowntime(ctx context.Context, downtime map[string]time.Duration) {
	for wait.Sleep(ctx, requestPeriod) {
		for _, name := range twinNames {
			if !o.twinServes(name) {
				downtime[name] += requestPeriod
			}
		}
	}
}

// checkTwinsAreWarm checks that both twins serve, and that all of their containers respond successfully.
func (o *operator) checkTwinsAreWarm() error {
	fails := func(c cluster.Container) bool { return c.Status(sitePort) != http.StatusOK }
	for _, name := range twinNames {
		if !o.twinServes(name) || slices.ContainsFunc(containersOf(o.workers.where((*host).isOnline), name), fails) {
			return violation(errNotDone, "%s does not serve with all replicas", name)
		}
	}
	return nil
}

// twinServes reports whether a twin's site has an endpoint that responds successfully.
func (o *operator) twinServes(service string) bool {
	succeeds := func(c cluster.Container) bool { return c.Status(sitePort) == http.StatusOK }
	return slices.ContainsFunc(o.endpointsOf(o.workers.where((*host).isOnline)[0], service, sitePort), succeeds)
}

// disturbRollouts takes a host away for a while, and then waits for the rollouts of both twins. The fault may pause
// either rollout, but a guard may not.
func (o *operator) disturbRollouts() {
	o.interrupt(upTo(o.rand, 20*time.Second), pick(o.rand, o.hosts().where((*host).isOnline)), "service wait -q "+guarded)
	for _, name := range []string{unguarded, guarded} {
		out := o.muster("service wait -q %s", name)
		if out.Status == statusPaused && !o.isStoppedByGuard(name) {
			out = o.muster("service resume -q %s", name)
		}
		if kind := map[string]error{guarded: errWorseThanTwin, unguarded: errNotDone}[name]; out.Status != 0 {
			o.report(violation(kind, "the rollout of %s does not finish: %s", name, out.Err))
		}
	}
}

func (o *operator) isStoppedByGuard(service string) bool {
	u := o.rolloutOf(service)
	hasFailed := u.GetTraffic().GetResult() == clusterpb.TrafficVerdict_RESULT_FAILED
	return hasFailed || strings.Contains(u.GetMessage(), overrideFlag)
}

func (o *operator) rolloutOf(service string) *clusterpb.UpdateStatus {
	got, err := controlpb.NewServiceServiceClient(o.api()).GetService(o.ctx, &controlpb.GetServiceRequest{Service: service})
	if err != nil {
		o.report(violation(errRefused, "inspect %s: %v", service, err))
	}
	return got.GetService().GetUpdate()
}

// override returns an action that deploys a bad setting, which makes the guarded update exit with the given status. The
// action forces the setting through, and then takes it back.
func override(setting, onFailure string, status int) func(*operator) {
	return func(o *operator) {
		update := o.buildTwins(fmt.Sprintf("--update-failure-action %s --env-add %s", onFailure, setting))
		o.must("%s -d %s", update, unguarded)
		out := o.muster("%s --timeout 100s %s", update, guarded)
		failsEveryRequest := status != statusTimedOut
		_, result, _ := strings.Cut(out.Err, "muster: service ")
		namesOverride := strings.Contains(out.Out+out.Err, overrideFlag)
		if failsEveryRequest { // the port check may have named it during a slow start
			namesOverride = strings.Contains(result, overrideFlag)
		}
		if out.Status != status || namesOverride == failsEveryRequest {
			o.report(violation(errNotGuarded, "%s has the exit status %d, want %d: %s", setting, out.Status, status, out.Err))
		}
		o.await(o.checkGuardedPorts)
		if onFailure == "pause" && o.rand.IntN(2) == 0 { // otherwise the fault could cause another rollback
			o.must("service resume -d %s %s", overrideFlag, guarded)
			o.disturbRollouts()
		} else {
			o.must("service resume -q %s %s", overrideFlag, guarded)
			o.must("service wait -q %s", unguarded)
		}
		o.await(func() error { return o.checkRollout(guarded, setting) })
		if !failsEveryRequest { // the guarded twin's tasks are younger, and may still be in a slow start
			o.await(o.checkTwinsAreWarm)
		}
		variable, _, _ := strings.Cut(setting, "=")
		o.twins.canRollBack, o.interrupted = false, false
		fix := "service update --update-failure-action pause --env-rm " + variable
		o.changeTwins(pick(o.rand, []string{"service rollback", fix}))
	}
}

// checkRollout checks that a service's rollout is over, and that all of its containers have a variable.
func (o *operator) checkRollout(service, setting string) error {
	if u := o.rolloutOf(service); !rollout.IsOver(u.GetState()) {
		return violation(errNotDone, "the rollout of %s is not over: %v", service, u)
	}
	for _, c := range containersOf(o.hosts().where((*host).isOnline), service) {
		if env := c.Task.GetSpec().GetContainers()[0].GetEnv(); !slices.Contains(env, setting) {
			return violation(errNotDone, "a task of %s has the variables %q, without %s", service, env, setting)
		}
	}
	return nil
}

func containersOf(on hosts, service string) (list []cluster.Container) {
	for _, h := range on {
		list = append(list, cluster.Containers(h.Node)...)
	}
	return slices.DeleteFunc(list, func(c cluster.Container) bool { return c.Task.GetServiceName() != service })
}

// endpointsOf returns the reachable containers to which a node sends the connections to a twin's port.
func (o *operator) endpointsOf(entry *host, service string, target uint16) (list []cluster.Container) {
	reachable := o.workers.where(func(h *host) bool { return h.is(online, daemonDown) })
	for _, c := range containersOf(reachable, service) {
		for _, addr := range cluster.Endpoints(entry.Node, publishedPort(service, target)) {
			if slices.Contains(network.Addresses(c.Task.GetAttachments()), addr.String()) {
				list = append(list, c)
			}
		}
	}
	return list
}

// checkGuardedPorts checks that each port on which a task of the guarded service listens is served through every node.
func (o *operator) checkGuardedPorts() error {
	nodes := o.hosts().where((*host).isOnline)
	for _, target := range twinPorts {
		listens := func(c cluster.Container) bool { return c.Listens(target) }
		if !slices.ContainsFunc(containersOf(nodes, guarded), listens) {
			continue
		}
		for _, h := range nodes {
			if !slices.ContainsFunc(o.endpointsOf(h, guarded, target), listens) {
				return violation(errPortWithheld, "port %d of %s through %s", target, guarded, h.Name)
			}
		}
	}
	return nil
}

// TestBulkOperatorTwins runs each action of the twins once, on clusters with different options.
func TestBulkOperatorTwins(t *testing.T) {
	needs.Bulk(t)
	for seed := range uint64(2) {
		var turns []turn
		for i := range twinActions {
			next := (i + 8*int(seed)) % len(twinActions) // the second cluster starts with the overrides
			turns = append(turns, turn{&twinActions[next], 100*seed + uint64(next)})
		}
		if r := play(t, seed, turns); r.violation != nil || len(r.turns) != len(turns) {
			t.Error(r)
		}
	}
}

// randomTwinActions returns the twins' actions if MUSTER_SCHEDULES is set. Every later step of a cluster with twins takes
// longer, so the default run leaves them to TestBulkOperatorTwins.
func randomTwinActions() []action {
	if os.Getenv("MUSTER_SCHEDULES") == "" {
		return nil
	}
	return twinActions
}
