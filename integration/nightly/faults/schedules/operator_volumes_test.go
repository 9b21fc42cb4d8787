package schedules

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/cluster"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
)

const (
	standbyInterval = 30 * time.Second
	// transferTime is how long the backup or restore of one volume takes.
	transferTime = 2 * time.Second
)

var volumeActions = []action{
	{"update the database", 2, (*operator).databaseCanRun, func(o *operator) { o.must("service update -q --force db") }},
	{"stop and start the database", 2, (*operator).databaseCanRun, func(o *operator) {
		o.must("service scale -d db=0")
		o.must("service scale db=1")
	}},
	{"mistype a command", 6, homeIsOnline, (*operator).mistype},
	{"pin the database to its node", 2, func(o *operator) bool { return o.databaseCanRun() && o.data.pinned == nil }, (*operator).pin},
	{"take a snapshot", 4, homeIsOnline, (*operator).takeSnapshot},
	{"restore a snapshot", 12, func(o *operator) bool { return len(o.snapshotsAtHome()) > 0 }, (*operator).restoreSnapshot},
	{"remove a snapshot", 4, func(o *operator) bool { return len(o.snapshotsAtHome()) > 0 }, (*operator).removeSnapshot},
	{"back up", 4, homeIsOnline, (*operator).backUp},
	{"the database's node fails during a backup", 2, homeIsOnline, func(o *operator) {
		o.interrupt(upTo(o.rand, 2*transferTime), o.db.node(), "volume backups create data")
		o.backUp()
	}},
	{"back up while the bucket fails", 1, homeIsOnline, (*operator).failBackup},
	{"rehearse a restore", 2, canDeploy, func(o *operator) { o.rehearse(pick(o.rand, o.data.backups)) }},
	{"restore a backup", 3, homeIsOnline, func(o *operator) { o.restoreBackup(pick(o.rand, o.data.backups), o.db.node()) }},
	{"restore a backup and undo it", 3, func(o *operator) bool { return o.databaseCanRun() && homeIsOnline(o) && !isEmptied(o) }, (*operator).restoreAndUndo},
	{"a runbook restores what is lost, but nothing is", 2, func(o *operator) bool { return homeIsOnline(o) && !isEmptied(o) }, func(o *operator) {
		o.must("backup restore --lost --yes %s", pick(o.rand, volumes)) // without an offer, the ledger rejects any change
	}},
	{"restore a backup on another node", 10, canRestoreElsewhere, (*operator).restoreElsewhere},
	{"a script empties the volumes", 3, func(o *operator) bool { return o.databaseCanRun() && !isEmptied(o) }, (*operator).emptyVolumes},
	{"backups continue after an accident", 20, func(o *operator) bool { return isEmptied(o) && homeIsOnline(o) }, (*operator).backUpRepeatedly},
	{"set a standby", 10, canSetStandby, (*operator).setStandby},
	{"remove the standby", 1, func(o *operator) bool { return homeIsOnline(o) && o.data.standby != nil }, (*operator).removeStandby},
	{"fail over", 4, func(o *operator) bool { return canFailOver(o) && homeIsOnline(o) }, (*operator).failOver},
	{"fail over during an outage", 60, func(o *operator) bool { return canFailOver(o) && !homeIsOnline(o) }, (*operator).failOver},
	{"move the volumes", 5, func(o *operator) bool { return homeIsOnline(o) && len(o.moveTargets()) > 0 }, (*operator).move},
	{"remove a superseded copy", 3, hasOldCopy, (*operator).removeOldCopy},
	{"return to a superseded copy", 5, func(o *operator) bool { return hasOldCopy(o) && homeIsOnline(o) && o.data.pinned == nil }, (*operator).chooseOldCopy},
}

func homeIsOnline(o *operator) bool { return o.db.node().isOnline() }
func isEmptied(o *operator) bool    { return o.db.current() == emptyVolume }
func hasOldCopy(o *operator) bool   { return len(o.oldHomes()) > 0 }

func canRestoreElsewhere(o *operator) bool { return !homeIsOnline(o) && len(o.otherHomes()) > 0 }

func canSetStandby(o *operator) bool {
	needed := o.data.standby == nil || o.data.standby == o.db.node()
	return needed && homeIsOnline(o) && !isEmptied(o) && len(o.otherWorkers()) > 0
}

func canFailOver(o *operator) bool { return slices.Contains(o.otherHomes(), o.data.standby) }

func (o *operator) databaseCanRun() bool {
	home := o.db.node()
	return home.takesTasks() && cmp.Or(o.data.pinned, home) == home
}

func (o *operator) otherWorkers() hosts {
	return o.workers.where(func(h *host) bool { return h.takesTasks() && h != o.db.node() })
}

// otherHomes returns the other nodes on which the database could run.
func (o *operator) otherHomes() hosts {
	return o.otherWorkers().where(func(*host) bool { return o.data.pinned == nil })
}

func (o *operator) moveTargets() hosts {
	return o.otherHomes().where(func(h *host) bool { return o.db.oldCopy(h) == nil })
}

func (o *operator) oldHomes() hosts {
	return o.workers.where(func(h *host) bool { return h.takesTasks() && o.db.oldCopy(h) != nil })
}

// snapshotsAtHome returns the IDs of the snapshots that can be restored in place.
func (o *operator) snapshotsAtHome() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(o.data.snapshots)), func(id string) bool {
		return !homeIsOnline(o) || o.data.snapshots[id].host != o.db.node()
	})
}

func (o *operator) initializeDatabase() {
	o.await(func() error {
		if o.db.initialize(); isEmptied(o) {
			return violation(errNotDone, "the database does not run")
		}
		return nil
	})
	o.notef("# the application initializes the database")
	o.data.survivor = listedCopy{}
}

func (o *operator) pin() {
	o.data.pinned = o.db.node()
	o.must("service update -q --constraint-add node.hostname==%s db", o.data.pinned.Name)
}

// mistype runs commands that would destroy or split the data, without the options that permit it.
func (o *operator) mistype() {
	o.must("volume prune --all --force")
	lines := []string{"volume rm data", "volume rm --node " + o.db.node().Name + " data", "volume backups restore data", "volume failover data"}
	for _, h := range o.otherWorkers() {
		lines = append(lines, "volume move --discard-snapshots --to "+h.Name+" data")
		if o.db.oldCopy(h) != nil || len(o.snapshotsAtHome()) > 0 {
			lines = append(lines, "volume move --to "+h.Name+" data wal")
		}
	}
	for _, id := range o.snapshotsAtHome() {
		lines = append(lines, "volume snapshot restore "+o.nodeFlag()+" data "+id)
	}
	for _, line := range lines {
		if o.muster("%s", line).Status == 0 {
			o.report(violation(errRowsLost, "%q was accepted", line))
		}
	}
	o.data.verified = false
}

func (o *operator) emptyVolumes() {
	o.notef("# all files in data and wal are deleted")
	o.data.emptied = true
	if err := o.db.deleteFiles(); err != nil {
		o.report(violation(errWrongData, "%v", err))
	}
	o.giveUpCopiesOn(nil)
}

// repairDatabase recovers lost data, and otherwise starts over.
func (o *operator) repairDatabase() {
	o.data.verified = false
	pinned := o.data.pinned
	if o.data.pinned = nil; pinned != nil {
		o.must("service update -d --constraint-rm node.hostname==%s db", pinned.Name)
	}
	switch best := slices.MaxFunc(o.data.backups, o.compareBackups); {
	case !isEmptied(o):
	case canFailOver(o):
		o.failOver()
	default:
		o.restoreBackup(best, cmp.Or(o.db.node(), o.workers.where((*host).takesTasks)[0]))
	}
	if isEmptied(o) {
		o.initializeDatabase()
	}
	if pinned != nil {
		o.must("service wait -q db")
	}
	o.acceptLoss()
}

func (o *operator) compareBackups(a, b *nodepb.RepositoryBackup) int {
	return cmp.Compare(slices.Max(o.versionsOf(a)), slices.Max(o.versionsOf(b)))
}

func (o *operator) takeSnapshot() {
	start, before := time.Now(), maps.Clone(o.data.snapshots)
	if !o.succeeded(o.risk(time.Second, "volume snapshot create -q %s %s", o.nodeFlag(), pick(o.rand, volumes))) {
		return
	}
	o.await(func() error {
		err := o.listSnapshots()
		for id, s := range o.data.snapshots {
			if _, old := before[id]; !old && slices.Contains(o.db.between(start, time.Now()), s.version) {
				return nil
			}
		}
		return violation(errNotDone, "no new snapshot has the current rows: %v", err)
	})
}

// nodeFlag selects the current copy if a node has another.
func (o *operator) nodeFlag() string {
	if len(o.workers.where(func(h *host) bool { return o.db.oldCopy(h) != nil })) == 0 {
		return ""
	}
	return "--node " + o.db.node().Name
}

func (o *operator) restoreSnapshot() {
	id := pick(o.rand, o.snapshotsAtHome())
	s := o.data.snapshots[id]
	o.replace(&offer{node: s.host, accepts: func(v version) bool { return v == s.version }}, func() cluster.Output {
		return o.risk(3*time.Second, "volume snapshot restore --force %s %s %s", o.nodeFlag(), pick(o.rand, volumes), id)
	})
}

func (o *operator) removeSnapshot() {
	id := pick(o.rand, o.snapshotsAtHome())
	o.must("volume snapshot rm --force %s data %s", o.nodeFlag(), id) // a rollback may hold it
	delete(o.data.snapshots, id)
	o.giveUpCopiesOn(nil)
	if _, listed := o.data.snapshots[id]; listed {
		o.report(violation(errNotDone, "snapshot %s is still listed", id))
	}
}

func (o *operator) backUp() {
	start := time.Now()
	if !o.succeeded(o.risk(3*time.Second, "volume backups create %s", pick(o.rand, volumes))) {
		return
	}
	if o.report(o.checkBackupSince(start)); canDeploy(o) && !o.failed() {
		o.rehearse(o.data.backups[len(o.data.backups)-1])
	}
}

func (o *operator) checkBackupSince(start time.Time) error {
	err := o.listBackups()
	if !slices.ContainsFunc(o.data.backups, func(b *nodepb.RepositoryBackup) bool { return !b.GetAt().AsTime().Before(start) }) {
		return violation(errNotDone, "there is no backup since %s: %v", start.Format(time.Stamp), err)
	}
	return nil
}

func (o *operator) backUpRepeatedly() {
	for range 1 + o.rand.IntN(keptBackups+1) {
		o.must("swarm backup schedule run")
	}
	o.expectDrop()
}

func (o *operator) failBackup() {
	o.notef("# the bucket rejects all requests")
	o.cluster.Repositories.Fail(errors.New("quota exceeded"))
	if o.muster("volume backups create data").Status == 0 {
		o.report(violation(errNotDone, "the bucket has not stored the backup"))
	}
	o.await(func() error { return o.expectFinding("data", "volume-backup-failed") })
	o.notef("# the bucket works again")
	o.cluster.Repositories.Fail(nil)
	o.must("volume backups create data")
}

// rehearse restores a backup to new volumes, and compares their rows.
func (o *operator) rehearse(b *nodepb.RepositoryBackup) {
	o.data.names++
	h, prefix := pick(o.rand, o.workers.where((*host).takesTasks)), fmt.Sprint("copy", o.data.names, "-")
	o.must("volume backups restore -q --node %s --to %sdata data %.8s", h.Name, prefix, b.GetId())
	o.must("volume backups restore -q --node %s --to %swal wal %.8s", h.Name, prefix, o.data.logBackups[b.GetCaptureId()])
	v, err := o.readCopy(h, prefix, "")
	if o.report(err); !slices.Contains(o.versionsOf(b), v) {
		o.report(violation(errWrongData, "backup %.8s has the rows up to %d, want %v", b.GetId(), v, o.versionsOf(b)))
	}
	o.must("volume rm %sdata %[1]swal", prefix)
}

// restoreBackup restores in place if on is the database's node. If on is nil, the cluster selects the node.
func (o *operator) restoreBackup(b *nodepb.RepositoryBackup, on *host) {
	want, node := o.versionsOf(b), ""
	if on != nil && on != o.db.node() {
		node = "--node " + on.Name
	}
	o.replace(&offer{node: on, accepts: func(v version) bool { return slices.Contains(want, v) }}, func() cluster.Output {
		return o.risk(6*time.Second, "volume backups restore -q --force %s data %.8s", node, b.GetId())
	})
}

func (o *operator) restoreElsewhere() {
	targets := o.otherHomes()
	if len(o.moveTargets()) > 0 { // the cluster does not select a node that has a superseded copy
		targets = append(targets, nil)
	}
	o.restoreBackup(pick(o.rand, o.data.backups), pick(o.rand, targets))
}

func (o *operator) setStandby() {
	start := time.Now()
	o.data.standby = pick(o.rand, o.otherWorkers())
	o.must("volume update --standby %s --standby-interval %s data", o.data.standby.Name, standbyInterval)
	o.awaitRound(start)
}

func (o *operator) awaitRound(start time.Time) {
	o.await(func() error {
		for _, name := range volumes {
			view, err := o.inspect(name)
			if s := view.GetStandby(); s.GetHostname() != o.data.standby.Name || s.GetRound().GetCapturedAt().AsTime().Before(start) {
				return cmp.Or(err, violation(errNotDone, "the standby of %s is %v", name, s))
			}
		}
		return nil
	})
}

func (o *operator) removeStandby() {
	o.data.standby = nil
	o.must("volume update --standby default --standby-interval default data")
	time.Sleep(tickPeriod)
	o.giveUpCopiesOn(nil)
}

func (o *operator) failOver() { o.failOverBy(pick(o.rand, volumes)) }

// failOverBy may lose only the rows after the standby's listed time. The selector is a volume or an option.
func (o *operator) failOverBy(selector string) {
	view, err := o.inspect("data")
	o.report(err)
	captured, to := view.GetStandby().GetRound().GetCapturedAt().AsTime(), o.data.standby
	older := o.db.oldCopy(to)
	accepts := func(v version) bool { return slices.Contains(o.db.wasHead(captured, time.Now()), v) }
	o.replace(&offer{node: to, accepts: accepts, fences: true}, func() cluster.Output {
		return o.risk(2*time.Second, "volume failover -q --yes %s", selector)
	})
	if older != nil && o.db.node() == to {
		o.data.retired = append(o.data.retired, older.version)
		o.reach(copyBecameSnapshot)
	}
}

func (o *operator) move() { o.moveTo(pick(o.rand, o.moveTargets())) }

func (o *operator) moveTo(to *host) {
	for name := range strings.FieldsSeq(o.muster("volume snapshot ls %s --format {{.Name}} data", o.nodeFlag()).Out) {
		if shortID, ok := strings.CutPrefix(name, "superseded-"); ok { // it is held, which blocks a move
			o.must("volume snapshot rm --force %s data %s", o.nodeFlag(), name)
			maps.DeleteFunc(o.data.snapshots, func(id string, _ snapshot) bool { return strings.HasPrefix(id, shortID) })
			o.giveUpCopiesOn(nil)
		}
	}
	from, start := o.db.node(), time.Now()
	o.replace(&offer{node: to, accepts: func(v version) bool { return v == o.db.head }, moves: true}, func() cluster.Output {
		return o.risk(4*time.Second, "volume move -q --discard-snapshots --to %s data wal", to.Name)
	})
	if o.db.node() == to {
		o.expectSwap(from, start)
		o.giveUpCopiesOn(from)
	}
}

func (o *operator) removeOldCopy() {
	h := pick(o.rand, o.oldHomes())
	o.must("volume rm --force --node %s data wal", h.Name)
	o.db.destroy(h)
	o.await(func() error {
		_, err := o.currentHolder()
		return err
	})
	o.giveUpCopiesOn(h)
}

func (o *operator) chooseOldCopy() {
	h := pick(o.rand, o.oldHomes())
	want := o.db.oldCopy(h).version
	o.removeStandby()
	o.replace(&offer{node: h, accepts: func(v version) bool { return v == want }}, func() cluster.Output {
		o.must("volume choose --node %s data", h.Name)
		return o.muster("volume choose --node %s wal", h.Name)
	})
}

// replace runs a command that changes the volume's content or node. If the command succeeds, the offer must be taken.
// If it fails, the volume must be either unchanged or as offered.
func (o *operator) replace(of *offer, command func() cluster.Output) {
	wasLost, wasEmpty := o.db.node() == nil, isEmptied(o)
	of.at, o.data.verified = time.Now(), false
	clear(o.data.former)
	o.db.update(func() { o.db.offer = of })
	defer o.db.update(func() { o.db.offer = nil })
	ok := o.succeeded(command())
	o.await(func() error {
		time.Sleep(tickPeriod)
		return o.observe(of, ok)
	})
	if !ok {
		o.muster("volume backups restore --cancel data") // fails if there is no failed restore
	}
	switch {
	case isEmptied(o):
		if o.data.emptied = true; !wasEmpty {
			o.giveUpCopiesOn(nil)
		}
		return
	case wasLost:
		o.reach(lostDataRecovered)
	case wasEmpty:
		o.reach(emptiedRecovered)
	}
	o.data.survivor = listedCopy{}
}

// observe checks the result of a command once the cluster has finished it, even if no server has opened the volume.
func (o *operator) observe(of *offer, succeeded bool) error {
	h, err := o.currentHolder()
	if h.isOnline() && !o.db.runsOn(h) {
		v, err := o.readCopy(h, "", "")
		if err != nil {
			return err
		}
		if !locked(o.db, func() bool { return o.db.adopt(h, v) }) {
			return violation(errWrongData, "the copy on %s has the rows up to %d, but %s", h.Name, v, locked(o.db, o.db.describe))
		}
	}
	if err == nil && (h != o.db.node() || succeeded && !locked(o.db, func() bool { return of.taken })) {
		return violation(errNotDone, "the database still has its previous data or node")
	}
	return err
}

// currentHolder returns the node with the current copy of both volumes, or nil if that copy is lost. It fails during a move or
// restore.
func (o *operator) currentHolder() (*host, error) {
	var holders [2]hosts
	for i, name := range volumes {
		view, err := o.inspect(name)
		if v := view.GetVolume(); err != nil || volume.Moving(v.GetMove()) || volume.Restoring(v) {
			return nil, cmp.Or(err, violation(errNotDone, "the operation on %s does not end: %v", name, v))
		}
		for _, holder := range view.GetHolders() {
			h := o.workers.named(holder.GetHostname())
			if !volume.Superseded(view.GetVolume(), holder.GetNodeId()) {
				holders[i] = append(holders[i], h)
			} else if o.db.oldCopy(h) == nil && h != o.db.node() {
				return nil, violation(errNotDone, "%s still has a copy of %s", h.Name, name)
			}
		}
	}
	if len(holders[0]) > 1 || !slices.Equal(holders[0], holders[1]) {
		return nil, violation(errWrongData, "data has %d current copies and wal has %d, or they are on different nodes", len(holders[0]), len(holders[1]))
	}
	return cmp.Or(holders[0]...), nil
}
