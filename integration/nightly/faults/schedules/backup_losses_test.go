package schedules

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// safestBackup matches the first suggestion of a restore that has requested a choice.
var safestBackup = regexp.MustCompile(`safest is backup (\w+)`)

// dataNodes returns the nodes that run a database, except for a sole manager.
func (o *owner) dataNodes() (nodes []*cluster.Node) {
	for _, a := range o.inState(deployed) {
		if n := o.dbs.current(a.volume()).node; o.managers > 1 || n != o.members[0] {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// loseNode follows "Lose a server" of the production guide.
func (o *owner) loseNode() {
	lost := pick(o.rand, o.dataNodes())
	for _, a := range o.inState(stopped) {
		o.resume(a) // a server shows which node has the volume
	}
	status := o.readStatus()
	o.notef("# %s is lost", lost.Name)
	o.retire(lost)
	var claims []claim
	for _, a := range o.inState(deployed) {
		if o.dbs.current(a.volume()).node == lost {
			claims = append(claims, o.claim(a, status.of(a).nodeLoss))
		}
	}
	time.Sleep(2 * detectionTime)
	for _, c := range claims {
		if !c.isGiven() {
			o.salvage(c.app)
			continue
		}
		out := o.muster("backup restore --lost --yes %s", c.app.name)
		if o.hasFailedMeanwhile(c.app, out) {
			o.salvage(c.app)
			continue
		}
		o.expectSuccess(out)
		o.verify(c)
		if strings.Contains(c.text, "standby") {
			o.reach(standbyPromised)
		} else {
			o.checkChoice(c.app, o.awaitStart(c, errNotDone))
		}
		if strings.Contains(out.Out, " from standby:") { // it has no definition, so the owner sets the password instead
			o.expectWarning(c.app, out.Err)
		} else {
			o.checkLogin(c.app, out.Err)
		}
		c.app.failedDamage = 0
		o.awaitRunning(c.app)
		o.resetLogin(c.app)
	}
	o.must("node rm --force %s", lost.Name)
	o.addNodes()
}

// hasFailedMeanwhile reports whether a restore has requested a choice because of a test that ended after the status.
func (o *owner) hasFailedMeanwhile(a *app, restore cluster.Output) bool {
	return a.wasDamaged && restore.Status != 0 && strings.Contains(restore.Err, "failed its test")
}

// salvage recovers a lost volume for which the status has promised nothing. It takes the suggested backup, or else
// gives up the stack.
func (o *owner) salvage(a *app) {
	o.reach(nothingPromised)
	out := o.muster("backup restore --lost --yes %s", a.volume())
	if safest := safestBackup.FindStringSubmatch(out.Err); safest != nil {
		o.reach(choiceRequested)
		out = o.must("backup restore --yes %s %s", a.volume(), safest[1])
		a.failedDamage = 0
	}
	if out.Status != 0 {
		o.discard(a)
		return
	}
	o.storeSecret(a)
	o.deploy(a)
	o.checkChoice(a, o.dbs.current(a.volume()))
	a.failedDamage = 0
	o.resetLogin(a)
}

func (o *owner) loseAll() { o.recoverCluster(o.readStatus()) }

// loseAllDuringCommand reads the status while a command runs, and then destroys all nodes.
func (o *owner) loseAllDuringCommand(a *app) {
	before, manager := o.readStatus().of(a), o.members[0]
	line := pick(o.rand, []string{
		"backup setup", "volume backups create " + a.volume(), "volume backups test " + a.volume(), "backup restore --yes " + a.volume(),
		"volume move --to " + pick(o.rand, o.members).Name + " " + a.volume(),
	})
	var command sync.WaitGroup
	defer command.Wait()
	command.Go(func() { o.run(manager, "", line) })
	time.Sleep(upTo(o.rand, 3*transferTime))
	status := o.readStatus()
	if now := status.of(a); strings.HasPrefix(line, "backup restore") && now.clusterLoss.isGiven() && before.clusterLoss.isGiven() {
		// The restored copy may have a backup, although no server has started on it.
		status["volume "+a.volume()] = before
		o.lockedRows = append(o.lockedRows, o.rowsWithoutLogin(a)...)
	}
	o.recoverCluster(status)
}

// rowsWithoutLogin returns the rows of a volume's history at which the current password would fail.
func (o *owner) rowsWithoutLogin(a *app) (rows []int) {
	for _, c := range o.dbs.commits(a.volume()) {
		if !slices.Contains(c.Logins, a.password) {
			rows = append(rows, c.Row)
		}
	}
	return rows
}

// recoverCluster destroys all nodes, and follows "Lose all servers" of the production guide.
func (o *owner) recoverCluster(status backupStatus) {
	o.notef("# all nodes are lost")
	for _, n := range slices.Clone(o.members) {
		o.retire(n)
	}
	var claims []claim
	for _, a := range o.inState(deployed, stopped) {
		if c := o.claim(a, status.of(a).clusterLoss); c.isGiven() {
			claims = append(claims, c)
		}
	}
	if !status["cluster state"].clusterLoss.isGiven() { // an earlier backup of the cluster may not list a removed stack's volume
		for _, a := range o.inState(absent) {
			a.lastPromise = promise{}
		}
	}
	time.Sleep(time.Minute)
	first := o.rent()
	out := o.muster("backup restore --yes %s %s", o.keyOption, o.bucket)
	node, err := first.Local().GetStatus(o.ctx, &nodepb.GetStatusRequest{})
	o.report(err)
	if first.ID = node.GetNodeId(); first.ID == "" {
		if len(claims) > 0 || status["cluster state"].clusterLoss.isGiven() {
			o.report(violation(errPromiseBroken, "the cluster is not restored: %s", out.Err))
		}
		o.startOver()
		return
	}
	o.addNodes()
	for _, c := range claims {
		// A stopped stack comes back if its removal is newer than the cluster's backup. Only the restore can warn of it.
		if o.lists("service", c.app.name+"_db") && c.app.state == deployed {
			o.awaitStart(c, errNotDone)
			o.expectWarning(c.app, status.of(c.app).notes)
		}
		o.checkRecovered(c, out.Out+out.Err)
	}
	for _, a := range o.apps {
		switch {
		case slices.ContainsFunc(claims, func(c claim) bool { return c.app == a }):
			a.failedDamage = 0
			o.resume(a)
		case a.state == absent:
			o.discard(a) // its removal may be newer than the cluster's backup
		default:
			o.salvage(a)
		}
	}
}

// checkRecovered checks a stack that a restore has created. It deploys the stack if the backup has only its data.
func (o *owner) checkRecovered(c claim, restore string) {
	hasServices := o.lists("service", c.app.name+"_db")
	if !hasServices {
		o.storeSecret(c.app)
		o.deploy(c.app)
	}
	o.verify(c)
	o.checkChoice(c.app, o.awaitStart(c, errNotDone))
	if hasServices {
		o.checkLogin(c.app, restore)
	}
}

// startOver creates a new cluster, because the destination has no backup of the old one.
func (o *owner) startOver() {
	o.reach(clusterGone)
	o.bucket += "-new" // a restore from a destination of two clusters needs the name of a file
	for _, a := range o.apps {
		a.state, a.lastPromise = absent, promise{}
	}
	o.report(o.members[0].Found(o.ctx, &nodepb.InitClusterRequest{Spec: ownerConfig(o.rand).Spec}))
	o.addNodes()
	o.setUp()
}
