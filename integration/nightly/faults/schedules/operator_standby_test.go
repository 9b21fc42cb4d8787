package schedules

import (
	"maps"
	"slices"
	"strings"
	"time"
)

var standbyActions = []action{
	{"try to take a managed standby on its host", 3, hasWorkingStandby, (*operator).takeManagedStandby},
	{"start the database during a backup", 3, (*operator).databaseCanRun, (*operator).startDuringBackup},
	{"the standby's host visits another cluster", 6, func(o *operator) bool {
		return hasWorkingStandby(o) && o.allOnline() && o.data.pinned == nil && o.databaseCanRun() && o.db.oldCopy(o.data.standby) == nil &&
			!slices.ContainsFunc(slices.Collect(maps.Values(o.data.snapshots)), func(s snapshot) bool { return s.host == o.data.standby })
	}, (*operator).visitAnotherCluster},
}

func hasWorkingStandby(o *operator) bool {
	return o.data.standby.takesTasks() && o.data.standby != o.db.node() && homeIsOnline(o) && canDeploy(o)
}

func (o *operator) expectLocalStandbys(h *host) {
	if out := o.musterOn(h, "volume standby ls -q"); !slices.Equal(strings.Fields(out.Out), volumes) {
		o.report(violation(errRowsLost, "%s lists the standbys %+v", h.Name, out))
	}
}

func (o *operator) takeManagedStandby() {
	o.expectLocalStandbys(o.data.standby)
	for _, line := range []string{"volume standby rm --force data", "volume standby restore wal"} {
		if o.musterOn(o.data.standby, line).Status == 0 {
			o.report(violation(errRowsLost, "%q was accepted", line))
		}
	}
}

// startDuringBackup interrupts a backup that reads the volumes in place.
func (o *operator) startDuringBackup() {
	o.must("service scale -d db=0")
	time.Sleep(10 * time.Second)
	start, delay, done := time.Now(), upTo(o.rand, 2*transferTime), make(chan struct{})
	through := pick(o.rand, o.managers.where((*host).isOnline))
	go func() {
		defer close(done)
		time.Sleep(delay)
		o.succeeded(o.musterOn(through, "service scale db=1"))
	}()
	o.must("volume backups create data")
	<-done
	o.report(o.checkBackupSince(start))
}

// visitAnotherCluster makes the standby's host the manager of a new cluster, and then brings it back.
func (o *operator) visitAnotherCluster() {
	h, through := o.data.standby, o.managers.where((*host).isOnline)[0]
	token := o.muster("swarm join-token -q worker").Out
	o.succeeded(o.musterOn(h, "swarm leave"))
	h.set(spare)
	o.succeeded(o.musterOn(h, "swarm init"))
	time.Sleep(detectionTime)
	o.expectLocalStandbys(h)
	o.succeeded(o.musterOn(h, "swarm leave --force"))
	o.succeeded(o.musterOn(h, "swarm join --token "+token+" "+through.ControlAddr()))
	h.set(online)
	o.await(o.checkNodes)
}
