package schedules

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor"
)

var hostActions = []action{
	{"a worker loses power", 7, hasWorkerToSpare, func(o *operator) { o.fail(o.victim(), poweredOff) }},
	{"a worker is cut off", 5, hasWorkerToSpare, func(o *operator) { o.fail(o.victim(), cutOff) }},
	{"a worker's daemon dies", 2, hasWorkerToSpare, func(o *operator) { o.fail(o.victim(), daemonDown) }},
	{"the leader fails", 5, func(o *operator) bool { return len(o.managers.where((*host).isOnline)) == 3 }, (*operator).failLeader},
	{"all managers reboot", 2, always, (*operator).rebootManagers},
	{"a worker boots while cut off", 12, hasUnreachableWorker, (*operator).bootCutOff},
	{"a worker boots while cut off, after a failover", 120, func(o *operator) bool {
		return hasUnreachableWorker(o) && o.hasJust("fail over during an outage")
	}, (*operator).bootCutOff},
	{"a host returns", 8, func(o *operator) bool { return !o.allOnline() }, func(o *operator) { o.bringBack(pick(o.rand, o.hosts().where((*host).isAway))) }},
	{"reboot a worker", 2, hasWorkerToSpare, (*operator).reboot},
	{"restart a daemon", 2, (*operator).allOnline, (*operator).restartDaemon},
	{"a container crashes", 4, always, (*operator).crashContainer},
	{"drain a worker", 4, hasWorkerToSpare, (*operator).drain},
	{"switch off a drained worker", 30, func(o *operator) bool { return len(o.workers.where((*host).isDrained)) > 0 }, func(o *operator) {
		time.Sleep(detectionTime)
		o.fail(pick(o.rand, o.workers.where((*host).isDrained)), poweredOff)
	}},
	{"add a worker", 6, func(o *operator) bool { return len(o.workers.where((*host).isSpare)) > 0 }, (*operator).addNode},
	{"a worker is lost for good", 14, hasUnreachableWorker, (*operator).loseNode},
	{"rotate the CA", 2, (*operator).allOnline, (*operator).rotateCA},
	{"months pass", 3, (*operator).allOnline, (*operator).passMonths},
}

func hasWorkerToSpare(o *operator) bool { return len(o.workers.where((*host).takesTasks)) > 1 }

func hasUnreachableWorker(o *operator) bool { return len(o.workers.where((*host).isUnreachable)) > 0 }

type hostState string

const (
	online     hostState = ""
	spare      hostState = "is not in the cluster"
	poweredOff hostState = "loses power"
	cutOff     hostState = "is cut off"
	daemonDown hostState = "loses its daemon"
)

// host is a node as the operator's actions have left it.
type host struct {
	*cluster.Node
	drained bool

	mu      sync.Mutex
	state   hostState
	absence periods
}

func (h *host) set(s hostState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state = s
	h.absence.record(s != online && s != spare)
}

// is reports whether the host is in one of the states. A nil host is in none.
func (h *host) is(states ...hostState) bool {
	if h == nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Contains(states, h.state)
}

func (h *host) isOnline() bool      { return h.is(online) }
func (h *host) isSpare() bool       { return h.is(spare) }
func (h *host) isAway() bool        { return h.is(poweredOff, cutOff, daemonDown) }
func (h *host) isUnreachable() bool { return h.is(poweredOff, cutOff) }
func (h *host) isDrained() bool     { return h.isOnline() && h.drained }
func (h *host) takesTasks() bool    { return h.isOnline() && !h.drained }

// wasAway reports whether the host was away at any time between from and to.
func (h *host) wasAway(from, to time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.absence.overlap(from, to)
}

// stayedAway reports whether the host was away for the whole time between from and to.
func (h *host) stayedAway(from, to time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.absence.cover(from, to)
}

type hosts []*host

func (all hosts) where(fits func(*host) bool) hosts {
	return slices.DeleteFunc(slices.Clone(all), func(h *host) bool { return !fits(h) })
}

// named returns a host by its name, or nil.
func (all hosts) named(name string) *host {
	if i := slices.IndexFunc(all, func(h *host) bool { return h.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

func (o *operator) hosts() hosts    { return slices.Concat(o.managers, o.workers) }
func (o *operator) allOnline() bool { return len(o.hosts().where((*host).isAway)) == 0 }

// victim returns a worker that is online. It prefers the database's node.
func (o *operator) victim() *host {
	if home := o.db.node(); o.rand.IntN(3) > 0 && home.isOnline() {
		return home
	}
	return pick(o.rand, o.workers.where((*host).isOnline))
}

func (o *operator) takeAway(h *host, s hostState) {
	o.notef("# %s %s", h.Name, s)
	h.set(s)
	map[hostState]func(*cluster.Node){poweredOff: o.cluster.PowerOff, cutOff: o.cluster.Isolate, daemonDown: o.cluster.Crash}[s](h.Node)
}

func (o *operator) reconnect(h *host) {
	o.notef("# %s is back", h.Name)
	h.set(online)
	o.cluster.Restart(h.Node)
}

func (o *operator) fail(h *host, s hostState) {
	o.takeAway(h, s)
	time.Sleep(detectionTime)
}

func (o *operator) bringBack(h *host) {
	o.data.verified = false
	o.reconnect(h)
	o.await(o.checkNodes)
}

// checkNodes checks that exactly the hosts that are online are listed as ready.
func (o *operator) checkNodes() error {
	list, err := controlpb.NewNodeServiceClient(o.api()).ListNodes(o.ctx, &controlpb.ListNodesRequest{})
	if err != nil {
		return violation(errRefused, "list the nodes: %v", err)
	}
	var got, want []string
	for _, n := range list.GetNodes() {
		if lifecycle.Well(n.GetNode()) && n.GetManager() != controlpb.NodeView_REACHABILITY_UNREACHABLE {
			got = append(got, lifecycle.NodeName(n.GetNode()))
		}
	}
	for _, h := range o.hosts().where((*host).isOnline) {
		want = append(want, h.Name)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return violation(errNotDone, "the nodes %v are ready, want %v", got, want)
	}
	return nil
}

func (o *operator) failLeader() {
	o.fail(o.managers.named(o.cluster.Leader().Name), pick(o.rand, []hostState{poweredOff, cutOff, daemonDown}))
	o.await(o.checkNodes)
}

// rebootManagers also crashes a container while there is no leader.
func (o *operator) rebootManagers() {
	for _, h := range o.managers {
		o.takeAway(h, poweredOff)
	}
	o.crashContainer()
	time.Sleep(detectionTime)
	for _, h := range o.managers {
		o.reconnect(h)
	}
	o.await(o.checkNodes)
}

func (o *operator) bootCutOff() {
	h := pick(o.rand, o.workers.where((*host).isUnreachable))
	o.cluster.PowerOff(h.Node)
	o.notef("# %s boots, and cannot reach any other host", h.Name)
	h.set(cutOff)
	cluster.BootCutOff(h.Node)
	if old := o.db.oldCopy(h); old != nil && old.fenced {
		o.reach(oldHomeBoots)
	}
	time.Sleep(25 * time.Second) // a new daemon first waits for the managers
}

func (o *operator) reboot() {
	h := o.victim()
	o.notef("%s$ reboot", h.Name)
	h.set(poweredOff)
	if err := h.ShutDown(time.Minute); err != nil {
		o.report(violation(errRefused, "shut down %s: %v", h.Name, err))
	}
	time.Sleep(upTo(o.rand, detectionTime))
	o.bringBack(h)
}

func (o *operator) restartDaemon() {
	h := pick(o.rand, o.hosts().where((*host).isOnline))
	defer o.expectNoFailedRequest()()
	o.notef("%s$ systemctl restart muster", h.Name)
	h.set(daemonDown)
	o.cluster.StopGracefully(h.Node)
	o.bringBack(h)
}

func (o *operator) crashContainer() {
	h := pickWhere(o.rand, o.workers, func(h *host) bool { return len(cluster.Containers(h.Node)) > 0 })
	if running := cluster.Containers(h.Node); len(running) > 0 {
		slices.SortFunc(running, func(a, b cluster.Container) int {
			return strings.Compare(a.Task.GetServiceName(), b.Task.GetServiceName())
		})
		task := pick(o.rand, running).Task
		o.notef("# a container of %s on %s crashes", task.GetServiceName(), h.Name)
		o.crashedAt[task.GetServiceName()] = time.Now()
		h.Runtime.End(task.GetId(), executor.Exit{Code: 1})
		time.Sleep(detectionTime)
	}
}

func (o *operator) drain() {
	h := o.victim()
	defer o.expectNoFailedRequest()()
	h.drained = o.must("node update --availability drain %s", h.Name)
	o.await(func() error {
		for _, c := range cluster.Containers(h.Node) {
			if c.Task.GetServiceName() == "web" && !o.web.broken {
				return violation(errNotDone, "web still runs on %s", h.Name)
			}
		}
		return nil
	})
}

func (o *operator) activate(h *host) {
	o.must("node update --availability active %s", h.Name)
	h.drained = false
}

func (o *operator) addNode() {
	h, through := pick(o.rand, o.workers.where((*host).isSpare)), o.managers.where((*host).isOnline)[0]
	token := o.muster("swarm join-token -q worker").Out
	o.cluster.Restart(h.Node)
	o.succeeded(o.musterOn(h, "swarm join --token "+token+" "+through.ControlAddr()))
	h.set(online)
	o.await(o.checkNodes)
}

// loseNode destroys a worker's disk. Its host can join again under the same name.
func (o *operator) loseNode() {
	h := pick(o.rand, o.workers.where((*host).isUnreachable))
	o.notef("# the disk of %s is destroyed", h.Name)
	o.cluster.PowerOff(h.Node)
	h.Wipe()
	o.must("node rm --force %s", h.Name)
	h.set(spare)
	h.drained = false
	o.db.destroy(h)
	o.giveUpCopiesOn(h)
	if o.data.standby == h {
		o.removeStandby()
	}
}

func (o *operator) rotateCA() {
	before := o.muster("swarm ca").Out
	defer o.expectNoFailedRequest()()
	if !o.succeeded(o.risk(time.Second, "swarm ca --rotate --quiet")) {
		o.await(o.checkNodes)
	} else if o.muster("swarm ca").Out == before {
		o.report(violation(errNotDone, "the root certificate is unchanged"))
	}
}

// passMonths switches all hosts off until their certificates are about to expire. Idle daemons would take minutes of
// CPU time for each month.
func (o *operator) passMonths() {
	members := o.hosts().where((*host).isOnline)
	first := slices.MinFunc(members, func(a, b *host) int { return o.expiry(a).Compare(o.expiry(b)) })
	expiry := o.expiry(first)
	o.stopClients()
	for _, h := range members {
		h.set(poweredOff)
		o.cluster.PowerOff(h.Node)
	}
	pause := time.Until(expiry) - 5*24*time.Hour - upTo(o.rand, 24*time.Hour)
	o.notef("# all hosts are off for %.0f days", pause.Hours()/24)
	time.Sleep(pause)
	booted := time.Now()
	for _, i := range o.rand.Perm(len(members)) {
		o.reconnect(members[i])
	}
	o.traffic.reset()
	o.startClients()
	o.await(o.checkNodes)
	o.await(func() error {
		for _, h := range members {
			if time.Until(o.expiry(h)) < 7*24*time.Hour {
				return violation(errNotDone, "%s has not renewed its certificate", h.Name)
			}
		}
		o.reach(certificateRenewed)
		return nil
	})
	if homeIsOnline(o) {
		o.await(func() error { return o.checkBackupSince(booted) })
	}
}

// expiry returns the end of the certificate that a host presents.
func (o *operator) expiry(h *host) time.Time {
	own, err := h.Credentials()
	if err != nil {
		o.cluster.T().Fatal(err)
	}
	return own.NotAfter()
}
