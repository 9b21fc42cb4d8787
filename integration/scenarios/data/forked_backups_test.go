package data

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	nodepb "github.com/muster/muster/proto/node/v1"
)

// startCopy restores the cluster on a host that reaches only the destination, and backs up other data there.
func (o *restoreOperator) startCopy(host, from string) *restoreOperator {
	o.T().Helper()
	other := &restoreOperator{o.volumeOperator, host}
	o.Isolate(o.Nodes[host])
	other.muster("swarm restore -i key --remove-unreachable "+from, 0, "volume wal: restored on node "+host)
	other.fill(host, "test on "+host, "data", "wal")
	other.muster("swarm backup schedule run", 0, "Backed up volume data on "+host)
	time.Sleep(time.Second)
	return other
}

func (o *restoreOperator) destroyCopy(host string) {
	o.PowerOff(o.Nodes[host])
	o.Nodes[host].Wipe()
}

func (o *restoreOperator) storedBackups() []string {
	o.T().Helper()
	names, err := filepath.Glob(filepath.Join(o.WorkDir, "bucket", "*.age"))
	o.must(err)
	for _, b := range o.Repositories.Backups("/data") {
		names = append(names, b.GetId())
	}
	return names
}

func (o *restoreOperator) expectStored(want []string) {
	o.T().Helper()
	got := o.storedBackups()
	if lost := slices.DeleteFunc(slices.Clone(want), func(name string) bool { return slices.Contains(got, name) }); len(lost) > 0 {
		o.T().Fatalf("these backups were deleted: %q", lost)
	}
}

func (o *restoreOperator) expectCodes(want string) {
	o.T().Helper()
	time.Sleep(10 * time.Second)
	r := o.Nodes[o.on].Muster(o.T().Context(), "findings", "--format", "{{.Code}}")
	if got := strings.Join(strings.Fields(r.Out), " "); got != want || r.Err != "" {
		o.T().Fatalf("the findings on %s are %+v, want %q", o.on, r, want)
	}
}

func TestDrillBesideTheLiveCluster(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		set := "swarm backup schedule set --volumes -R key.pub " + filepath.Join(o.WorkDir, "bucket") + " --keep "
		o.do(set+"3", "swarm backup schedule apply-retention", "swarm backup schedule run", "swarm backup schedule run")
		time.Sleep(time.Second)
		live := o.storedBackups()
		drill := o.startCopy("i2", "bucket")
		drill.muster(set+"1", 0, "")
		drill.muster("swarm backup schedule apply-retention", 0, "")
		drill.muster("swarm backup schedule run", 0, "")
		drill.muster("volume backups rm --former data", 1, "kept .* the original cluster may still run")
		o.expectStored(live)

		o.muster("volume backups ls data", 0, "current.*other")
		o.muster("volume backups restore -qf data", 0, "")
		o.expectContent("w1", "saved", "data", "wal")
		o.fill("w1", "live", "data", "wal")
		o.do("swarm backup schedule run")
		o.expectCodes("backup-destination-shared")
		o.muster("volume backups rm --former data", 1, "another copy of this cluster uses the destination")
		o.muster("volume backups ls --format {{.Copy}} data", 0, "^(other\n)+(current\n)+$")
		drill.muster("volume backups restore -qf data", 0, "")
		o.expectContent("i2", "test on i2", "data", "wal")
		drill.muster("swarm backup schedule run", 0, "")
		o.destroyCopy("i2")
		o.do("swarm backup schedule run --acknowledge")
		o.expectCodes("")

		o.loseAll()
		o.on = "i1"
		r := o.Nodes["i1"].Muster(o.T().Context(), "swarm", "restore", "-i", "key", "--remove-unreachable", "bucket")
		choice := regexp.MustCompile(`(?s)the original cluster: last backup at .*?\n +(\S+)\n +the cluster recovered at .*repeat the command`).FindStringSubmatch(r.Err)
		if r.Status != 2 || choice == nil {
			o.T().Fatalf("the restore from a forked history: %+v", r)
		}
		o.muster("swarm backup ls bucket", 0, `the original cluster: \d+, from`)
		o.restoreCluster("--remove-unreachable "+choice[1], 0, "")
		o.expectDB("i1", "live")
		o.muster("swarm backup schedule run", 0, "")
		o.muster("swarm backup inspect -i key bucket", 0, "Using the newest backup")
	})
}

// The drill has the newest backups of everything, and the live cluster has no backup due.
func TestRecoveryAfterAnUnnoticedDrill(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.startCopy("i2", "bucket")
		o.destroyCopy("i2")
		time.Sleep(5 * time.Minute)
		o.expectCodes("backup-destination-shared")
		o.muster("swarm backup schedule show", 0, "Warning: +another copy of this cluster")
		file := strings.TrimSpace(o.muster("swarm backup schedule show --format {{.LastSuccess.File}}", 0, ""))
		o.loseAll()
		o.RunWithInput("i1", "", "swarm restore -i key --remove-unreachable bucket", 2, "is forked")
		o.restoreCluster("--remove-unreachable bucket/"+file, 0, `backups were taken at:\n  data: \S+ \(5m\d+s ago\)\n  wal: `)
		o.expectDB("i1", "saved")
	})
}

func TestTwoCopiesOfOneBackup(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("swarm backup schedule set --volumes --keep 1 -R key.pub "+filepath.Join(o.WorkDir, "bucket"), "swarm backup schedule apply-retention")
		file := "bucket/" + strings.TrimSpace(o.muster("swarm backup schedule show --format {{.LastSuccess.File}}", 0, ""))
		o.loseAll()
		first := o.startCopy("i2", file)
		stored := o.storedBackups()
		second := o.startCopy("i3", file)
		second.muster("swarm backup schedule run", 0, "")
		o.expectStored(stored)
		first.muster("volume backups restore -qf data", 0, "")
		o.expectContent("i2", "test on i2", "data", "wal")
		first.muster("swarm backup schedule run", 0, "")
		o.RunWithInput("i1", "", "swarm restore -i key bucket", 2, "(?s)2 copies.*recovered at.*recovered at")
		o.destroyCopy("i2")
		o.destroyCopy("i3")
	})
}

func TestChainOfRecoveriesNeedsNoChoice(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.loseAll()
		o.startCopy("i2", "bucket")
		o.destroyCopy("i2")
		o.restoreCluster("--remove-unreachable bucket", 0, "Using the newest backup")
		o.expectDB("i1", "test on i2")
		o.muster("swarm backup schedule run", 0, "")
		o.expectCodes("")
	})
}

func TestMissingBackupsAreReported(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		lost := o.Repositories.Backups("/data")[0].GetId()
		o.do("volume backups create data")
		last := o.Repositories.Backups("/data")[1].GetId()
		key := o.muster("volume backups key data", 0, "")
		o.must(o.Repositories.Prune(o.T().Context(), &nodepb.Repository{
			Path: strings.Split(key, "'")[1], Password: strings.Split(key, "'")[3],
		}, []string{last}))
		o.muster("volume backups ls -q data", 0, "^"+lost[:8])
		o.expectCodes("backup-missing")
		if stored := o.Repositories.Backups("/data"); len(stored) != 2 {
			o.T().Errorf("the missing backup was not replaced: %v", stored)
		}
		o.do("swarm backup schedule run --acknowledge")
		o.expectCodes("")

		files, _ := filepath.Glob(filepath.Join(o.WorkDir, "bucket", "*.age"))
		for _, name := range files {
			o.must(os.Remove(name))
		}
		o.do("swarm backup schedule run")
		o.expectCodes("backup-missing")
		o.do("swarm backup schedule run --acknowledge")
		o.expectCodes("")
	})
}

func TestReplacedScheduleKeepsVolumes(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		set := "swarm backup schedule set -R key.pub " + filepath.Join(o.WorkDir, "bucket")
		if out := o.muster(set+" --keep 9", 0, "No backup of volume data is due.*--volumes=false"); strings.Contains(out, "Backed up") {
			o.T().Errorf("no volume was backed up, but the output is %s", out)
		}
		o.muster("swarm backup schedule show --format {{.Volumes}}", 0, "^true")
		o.muster(set+" --volumes=false", 0, "volume data .*no scheduled backups")
		o.muster(set+"2 --volumes", 0, "Backed up volume data")
	})
}
