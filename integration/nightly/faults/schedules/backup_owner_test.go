package schedules

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

const appStack = `
services:
  db:
    image: postgres
    healthcheck: {test: [CMD, ready], interval: 1m, start_period: 1m, start_interval: 2s}
    volumes: ["data:/var/lib/postgresql"]
  web: {image: "app:%d", secrets: [login]}
secrets: {login: %s}
volumes: {data: {}}
`

type appState int

const (
	absent appState = iota
	deployed
	// A stopped stack was removed without its volume.
	stopped
)

// app is a stack, as the files on the owner's computer describe it.
type app struct {
	name     string
	state    appState
	release  int
	password string
	// external is true if the secret is not part of the stack.
	external bool
	// wasDamaged is true if any backup under this name may be doubtful.
	wasDamaged bool
	// failedDamage is the damage that a test has found in the current copy, or 0.
	failedDamage int
	// lastPromise is the status of a removed stack's volume before the removal.
	lastPromise promise
}

func (a *app) volume() string { return a.name + "_data" }

// owner runs stacks with a database each, and protects and recovers them with the commands of the guides.
type owner struct {
	driver
	taken []turnOf[*owner]
	dbs   *databases
	apps  []*app
	// members starts with the managers. The spare hosts are empty and off.
	members, spares []*cluster.Node
	managers        int
	// bucket is the destination, and keyOption selects the backup key after a rotation.
	bucket, keyOption string
	// emptied is true from a deletion at the destination until the next setup.
	emptied bool
	// lockedRows has the last row of each database that the application could not log in to. muster cannot detect that, so
	// it need not warn of such a backup.
	lockedRows []int
	// serial numbers the releases, passwords and keys.
	serial int
}

// ownerConfig returns a cluster of three nodes, and three hosts for the next one.
func ownerConfig(r *rand.Rand) cluster.Config {
	managers := pick(r, []int{1, 1, 1, 1, 3})
	return cluster.Config{
		Managers: managers, Workers: 3 - managers, Mixed: managers > 1, Idle: 3, RaftMultiplier: 3, Seed: r.Uint64(),
		Spec: &clusterpb.ClusterSpec{HeartbeatPeriod: durationpb.New(heartbeatPeriod)},
	}
}

func newOwner(d driver) *owner {
	c := d.cluster
	o := &owner{driver: d, dbs: newDatabases(c, d.journal), managers: len(c.Managers()), bucket: filepath.Join(c.WorkDir, "bucket")}
	o.apps = []*app{{name: "shop"}, {name: "blog"}, {name: "wiki"}}
	for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
		if n := c.Nodes[name]; n.ID == "" {
			o.retire(n)
		} else {
			o.members = append(o.members, n)
		}
	}
	c.Environment = map[string]string{"MUSTER_CONTEXT_DIR": filepath.Join(c.WorkDir, "laptop")}
	c.Script("postgres", executortest.Behaviour{HealthyAfter: healthyTime})
	c.Repositories.Delay(transferTime)
	return o
}

// setUp deploys the first stack of a new cluster, and starts its backups.
func (o *owner) setUp() {
	o.create(o.apps[0])
	o.keyOption, o.emptied = "", false
	o.must("backup setup %s %s", pick(o.rand, []string{"", "--schedule @hourly", "--keep-rules last=2"}), o.bucket)
}

func (o *owner) take(t turnOf[*owner]) {
	if o.failed() || !t.action.possible(o) {
		return
	}
	o.taken = append(o.taken, t)
	o.rand = rand.New(rand.NewPCG(t.seed, 0))
	o.notef("# %d. %s", len(o.taken), t.action.name)
	t.action.do(o)
	o.reach(branch(t.action.name))
	// The next step may hit a backup that this one has triggered.
	time.Sleep(upTo(o.rand, pick(o.rand, []time.Duration{transferTime, time.Minute})))
}

// muster runs a command on a manager, and confirms its prompt.
func (o *owner) muster(format string, args ...any) cluster.Output {
	return o.run(o.members[0], "y\n", fmt.Sprintf(format, args...))
}

func (o *owner) must(format string, args ...any) cluster.Output {
	return o.expectSuccess(o.muster(format, args...))
}

func (o *owner) expectSuccess(out cluster.Output) cluster.Output {
	if out.Status != 0 {
		o.report(violation(errRefused, "%s", out.Err))
	}
	return out
}

func (o *owner) next() int {
	o.serial++
	return o.serial
}

func (o *owner) inState(states ...appState) []*app {
	return slices.DeleteFunc(slices.Clone(o.apps), func(a *app) bool { return !slices.Contains(states, a.state) })
}

// create deploys a stack with a new database.
func (o *owner) create(a *app) {
	a.release, a.password, a.external, a.failedDamage = o.next(), fmt.Sprint("password", o.next()), o.rand.IntN(2) == 0, 0
	o.storeSecret(a)
	o.deploy(a)
}

// storeSecret gives an external secret the current password.
func (o *owner) storeSecret(a *app) {
	if !a.external {
		return
	}
	verb := "create"
	if o.lists("secret", a.name+"-login") {
		verb = "update"
	}
	o.expectSuccess(o.run(o.members[0], a.password, fmt.Sprintf("secret %s %s-login -", verb, a.name)))
}

// lists reports whether the cluster has an object.
func (o *owner) lists(kind, name string) bool {
	return slices.Contains(strings.Fields(o.must("%s ls --format {{.Name}}", kind).Out), name)
}

// deploy writes a stack's files, and deploys them.
func (o *owner) deploy(a *app) {
	secret := fmt.Sprintf("{file: ./%s.txt}", a.name)
	if a.external {
		secret = fmt.Sprintf("{external: true, name: %s-login}", a.name)
	}
	for name, text := range map[string]string{a.name + ".yaml": fmt.Sprintf(appStack, a.release, secret), a.name + ".txt": a.password} {
		o.report(os.WriteFile(filepath.Join(o.cluster.WorkDir, name), []byte(text), 0o600))
	}
	o.dbs.locked(func() { o.dbs.initial[a.volume()] = content{Logins: []string{a.password}} })
	o.notef("# %s has release %d and %s", a.name, a.release, a.password)
	o.must("stack deploy -q --on-drift overwrite -c %s.yaml %s", a.name, a.name)
	a.state, a.lastPromise = deployed, promise{}
	o.awaitRunning(a)
}

func (o *owner) awaitRunning(a *app) {
	time.Sleep(insertPeriod)
	o.await(func() error {
		if running, _ := o.dbs.status(a.volume()); !running {
			return violation(errNotDone, "stack %s does not run", a.name)
		}
		return nil
	})
}

// recordLockout calls f, and adds to lockedRows if f locks the application out. That includes the rows of the former task
// during the rollout, because a backup then already has the new password.
func (o *owner) recordLockout(a *app, f func()) {
	first := max(len(o.dbs.commits(a.volume()))-1, 0)
	f()
	if _, err := o.dbs.status(a.volume()); err == nil {
		return
	}
	for _, c := range o.dbs.commits(a.volume())[first:] {
		o.lockedRows = append(o.lockedRows, c.Row)
	}
}

// resetLogin sets the database's password if the application is locked out, and then takes a backup, as the guide advises.
func (o *owner) resetLogin(a *app) {
	if slices.Contains(o.dbs.current(a.volume()).Logins, a.password) {
		return
	}
	o.lockedRows = append(o.lockedRows, o.dbs.current(a.volume()).Row)
	o.notef("# the database of %s gets %s", a.name, a.password)
	o.dbs.edit(a.volume(), func(c *content) { c.Logins = []string{a.password} })
	o.backUp(a)
}

// backUp takes a backup of a volume. That may fail only at an emptied destination.
func (o *owner) backUp(a *app) bool {
	out := o.muster("volume backups create %s", a.volume())
	if !o.emptied {
		o.expectSuccess(out)
	}
	return out.Status == 0
}

func (o *owner) listBackups(a *app) []string {
	return strings.Fields(o.muster("volume backups ls -q %s", a.volume()).Out)
}

// discard removes a stack with its data, as far as the cluster has them.
func (o *owner) discard(a *app) {
	if o.lists("stack", a.name) {
		o.must("stack rm --volumes %s", a.name)
	}
	if o.lists("volume", a.volume()) {
		o.must("volume rm --force %s", a.volume())
	}
	a.state = absent
}

// retire powers off a host, and erases it.
func (o *owner) retire(n *cluster.Node) {
	o.cluster.PowerOff(n)
	n.Wipe()
	o.members = slices.DeleteFunc(o.members, func(m *cluster.Node) bool { return m == n })
	o.spares = append(o.spares, n)
}

// rent starts the spare host that has been off for longest.
func (o *owner) rent() *cluster.Node {
	n := o.spares[0]
	o.spares, o.members = o.spares[1:], append(o.members, n)
	o.cluster.Restart(n)
	return n
}

// addNodes joins hosts until the cluster has three nodes. It replaces "node add", which needs SSH.
func (o *owner) addNodes() {
	role := "worker"
	if o.managers > 1 {
		role = "manager"
	}
	for len(o.members) < 3 && !o.failed() {
		token := strings.TrimSpace(o.must("swarm join-token -q %s", role).Out)
		n := o.rent()
		o.notef("# %s joins as a %s", n.Name, role)
		o.report(n.Join(o.ctx, &nodepb.JoinClusterRequest{Token: token, RemoteAddr: o.members[0].ControlAddr()}))
	}
}
