package schedules

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/volume/mark"
	nodepb "github.com/muster/muster/proto/node/v1"
)

var rehearsalActions = []action{
	{"rehearse the loss of all nodes", 3, canRehearse, (*operator).rehearseTotalLoss},
	olderBackupAction,
}

// rehearseTotalLoss runs a copy of the cluster on the host of the inbox. The checks then show that the original is intact.
func (o *operator) rehearseTotalLoss() {
	o.data.names++
	h, file := &host{Node: o.cluster.Nodes["i2"]}, fmt.Sprint("cluster", o.data.names, ".age")
	o.must("swarm backup -R key.pub %s", file)
	o.cluster.Restart(h.Node)
	if _, restored := o.recoverOn(h, "swarm restore --rehearse -i key "+file); restored {
		o.report(o.checkRehearsedData(h))
	}
	for _, line := range []string{"volume backups create data", "swarm backup schedule set --volumes -R key.pub " + filepath.Join(o.cluster.WorkDir, "bucket")} {
		if o.musterOn(h, line).Status == 0 {
			o.report(violation(errWrongData, "a rehearsal accepted %q", line))
		}
	}
	o.succeeded(o.musterOn(h, "swarm leave --force"))
	o.cluster.StopGracefully(h.Node)
}

// justifiesDoubt reports whether the backups may have a drop, have failed their test, or end with a superseded copy.
func (o *operator) justifiesDoubt() bool {
	view, err := o.inspect("data")
	o.report(err)
	isEmpty := func(b *nodepb.RepositoryBackup) bool { return b.GetSizeBytes() == 0 }
	backups := o.cluster.Repositories.Backups("/data")
	if slices.ContainsFunc(volumes, o.endsWithSupersededCopy) || mark.Failing(backups, backups[len(backups)-1]) {
		return true
	}
	return o.data.emptied || view.GetBackupTest().GetFailed() != nil || slices.ContainsFunc(backups, isEmpty)
}

// endsWithSupersededCopy checks one volume, because the backups of a capture are stored one after another.
func (o *operator) endsWithSupersededCopy(volume string) bool {
	backups := o.cluster.Repositories.Backups("/" + volume)
	return len(backups) > 0 && mark.Find(backups[len(backups)-1], mark.Superseded) != nil
}

func (o *operator) checkRehearsedData(h *host) (err error) {
	files := make(map[string]string)
	for _, name := range volumes {
		dir := cluster.VolumeDir(h.Node, name)
		entries, _ := os.ReadDir(dir) // a missing file fails the comparison
		for _, e := range entries {
			content, _ := os.ReadFile(filepath.Join(dir, e.Name()))
			files[name+"/"+e.Name()] = string(content)
		}
	}
	var v version
	if o.db.update(func() { v, err = o.db.identify(files) }); err != nil {
		return violation(errWrongData, "the volumes of the rehearsal: %v", err)
	}
	if !slices.ContainsFunc(o.cluster.Repositories.Backups("/data"), func(b *nodepb.RepositoryBackup) bool { return slices.Contains(o.versionsOf(b), v) }) {
		return violation(errWrongData, "the rehearsal has the rows up to %d, which are in no backup", v)
	}
	return nil
}

// canRehearse excludes the twins, because a rehearsal reports a port that they have closed on purpose.
func canRehearse(o *operator) bool {
	return o.allOnline() && o.databaseCanRun() && !o.web.broken && !o.twins.exist
}
