package data

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/volume"
)

// replace runs a command that succeeds, and returns the undo that it has printed.
func (o *restoreOperator) replace(input, line string) string {
	o.T().Helper()
	r := o.Nodes[o.on].MusterWith(o.T().Context(), input, strings.Fields(line)...)
	printed := regexp.MustCompile(`bring it back.*\n  muster (.*)`).FindAllStringSubmatch(r.Err, -1)
	if r.Status != 0 || len(printed) != 1 || strings.Contains(r.Err, "no room") {
		o.T().Fatalf("%s: %+v, want one undo", line, r)
	}
	return printed[0][1]
}

func TestEachRestoreAndItsUndoCanBeUndone(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume snapshot create --name s data")
		backup := o.Repositories.Backups("/data")[0].GetId()
		for _, line := range []string{
			"backup restore -y data s", "volume snapshot restore -f wal s", "volume backups restore -f data " + backup, "volume backups restore -df data " + backup,
		} {
			o.fill("w1", line, "data", "wal")
			undo := o.replace("", line)
			o.awaitPhase("data", volume.RestoreDone)
			o.expectDB("w1", "saved")
			o.fill("w1", "later", "data", "wal")
			redo := o.replace("y\n", undo)
			o.expectDB("w1", line)
			o.replace("y\n", redo)
			o.expectDB("w1", "later")
			o.do("volume snapshot rm data " + o.muster("volume snapshot ls --replaced --format {{.Name}} data", 0, `^before-restore\S+\n$`))
		}
	})
}

func TestReplacedDataIsNeverSelected(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "damaged", "data", "wal")
		for range 2 {
			o.replace("", "backup restore -y data "+o.Repositories.Backups("/data")[0].GetId())
			time.Sleep(time.Minute)
		}
		o.muster("volume snapshot ls -q", 0, "^$")
		o.fill("w1", "damaged", "data", "wal")
		o.replace("", "backup restore -y data")
		o.expectDB("w1", "saved")

		ctx := o.T().Context()
		ci := scenario.ConnectUser(ctx, o.Cluster, "ci-a", "deployer,stack=a")
		defer ci.Close()
		name := strings.Fields(o.muster("volume snapshot ls --replaced --format {{.Name}} data", 0, ""))[0]
		ci.Expect(ctx, "ListVolumeSnapshots", "!before-restore")
		ci.Expect(ctx, `RestoreVolumeSnapshot volumes:"data" snapshot:"`+name+`" targets:"a_copy"`, "^permission denied")
		o.muster("volume move --to w2 data wal", 0, "warning: the move deletes snapshot before-restore")
	})
}

func TestImportCanBeUndone(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service rm db")
		time.Sleep(time.Minute)
		archive := o.muster("volume backup data", 0, "")
		o.fill("w1", "newer", "data")
		undo := o.replace(archive, "volume restore -f data")
		o.expectContent("w1", "saved", "data")
		o.replace("y\n", undo)
		o.expectContent("w1", "newer", "data")
		cluster.SetDiskReserve(o.Nodes["w1"], 1<<60)
		o.RunWithInput("m1", archive, "volume restore -f data", 0, "warning: there is no room to keep the replaced data of data")
		o.RunWithInput("m1", "n\n", "backup restore data "+o.Repositories.Backups("/data")[0].GetId(), 1, `(?s)warning: there is no room.*Restore\?`)
	})
}

func TestChoiceOfAnotherCopyCanBeUndone(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "newer", "data", "wal")
		undo := o.replace("", "volume backups restore -f --node w2 data")
		o.expectDB("w2", "saved")
		redo := o.replace("", undo)
		o.expectDB("w1", "newer")
		o.replace("", redo)
		o.expectDB("w2", "saved")
		o.do("service scale db=0")
		o.do(o.replace("", "volume choose --empty data wal"), "service scale db=1")
		o.expectDB("w2", "saved")
	})
}
