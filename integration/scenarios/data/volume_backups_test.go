package data

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/raftstore/state"
)

// backupOperator is an operator whose cluster stores its backups in a directory.
type backupOperator struct {
	volumeOperator
	open func(name string) *state.State
}

func withBackups(t *testing.T, managers int, f func(o backupOperator)) {
	t.Helper()
	withData(t, managers, func(o volumeOperator) {
		open := scenario.WithBackupKey(o.Cluster)
		f(backupOperator{o, func(name string) *state.State {
			st, _ := open(name)
			return st
		}})
	})
}

func (o backupOperator) expect(line string, status int, want string) string {
	o.T().Helper()
	return o.RunWithInput("m1", "", line, status, want)
}

func (o backupOperator) schedule(options, dir string) string {
	o.T().Helper()
	return o.expect("swarm backup schedule set -R key.pub "+options+" "+filepath.Join(o.WorkDir, dir), 0, "")
}

// expectBackups compares the nodes and copies of a volume's backups, in any order.
func (o backupOperator) expectBackups(name, want string) {
	o.T().Helper()
	time.Sleep(5 * time.Second)
	got := strings.Fields(o.expect("volume backups ls --format {{.Node}}:{{.Copy}} "+name, 0, ""))
	if slices.Sort(got); strings.Join(got, " ") != want {
		o.T().Fatalf("the backups of %s are %v, want %s", name, got, want)
	}
}

func (o backupOperator) backUp(name string, times int) {
	o.T().Helper()
	for range times {
		time.Sleep(time.Second)
		o.do("volume backups create " + name)
	}
}

// awaitFirstBackups outlasts the startup of a service without a health check.
func (backupOperator) awaitFirstBackups() { time.Sleep(35 * time.Second) }

func TestVolumeBackupsSurviveLeaderChange(t *testing.T) {
	withBackups(t, 3, func(o backupOperator) {
		o.createDB()
		o.Repositories.Delay(10 * time.Second)
		o.schedule("--volumes -d", "a")
		time.Sleep(3 * time.Second)
		leader := o.Leader()
		o.Crash(leader)
		o.Eventually("the next leader's backup", func() bool { return state.VolumeBackupStatus(o.State(), "data").GetLastSuccess() != nil })
		o.Restart(leader)
		o.AwaitFindings("")
		stored := len(o.Repositories.Backups("/data"))
		o.TransferLeadership(o.T().Context())
		time.Sleep(15 * time.Second)
		o.Repositories.Delay(3 * time.Minute) // a log gets no progress for a short backup
		o.expect("swarm backup schedule run", 0, `(?s)Backed up volume data on w1 .*volume data: .* of `)
		if got := len(o.Repositories.Backups("/data")); got != stored+1 {
			o.T().Errorf("%d backups, want %d", got, stored+1)
		}
	})
}

// TestVolumeRetentionStaysWithinOneCopy expects one scheduled and two manual backups of each copy.
func TestVolumeRetentionStaysWithinOneCopy(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.createDB()
		o.schedule("--volumes --keep 2", "a")
		o.backUp("data", 3)
		id := strings.Fields(o.expect("volume backups ls -q data", 0, ""))[0]
		o.expect("__complete volume backups restore data "+id[:2], 0, id+"\n")
		o.expectBackups("data", "w1:current w1:current w1:current")
		o.do("volume move --to w2 data")
		o.backUp("data", 1)
		o.expectBackups("data", "w1:current w1:current w2:current")

		// The superseded copy on w2 gets no more backups, and the empty one displaces none.
		o.do("node update --availability drain w2", "service scale db=0")
		time.Sleep(15 * time.Second)
		o.do("volume choose --empty data", "service scale db=1")
		o.awaitRunningOn("db", "w1")
		o.awaitFirstBackups()
		o.backUp("data", 3)
		o.expectBackups("data", "w1:current w1:current w1:current w1:former w1:former w2:former")
		o.do("volume backups rm --former data", "service rm db")
		o.Eventually("the removal, which warns of the superseded copy", func() bool {
			return o.Nodes["m1"].Muster(o.T().Context(), "volume", "rm", "data").Status == 0
		})
		o.expectBackups("data", "w1:former w1:former w1:former")
		o.do("volume backups check data", "volume backups key data", createDB)
		o.awaitFirstBackups()
		o.backUp("data", 3)
		o.expectBackups("data", "w1:current w1:current w1:current w1:former w1:former w1:former")
	})
}

func TestVolumeBackupsOfGroupsAndCopies(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.schedule("--keep 1", "a")
		first := o.expect("swarm backup ls --format {{.Name}}", 0, "")
		o.do("service create -q --name db --mode global --mount source=data,target=/d,volume-label=muster.backup=daily " +
			"--mount source=wal,target=/w --mount source=cache,target=/c,volume-label=muster.backup=off redis")
		o.awaitFirstBackups()
		o.backUp("data", 2)
		o.expectBackups("data", "w1:current w1:current w2:current w2:current") // one scheduled and one manual each
		o.expectBackups("wal", "w1:current w1:current w2:current w2:current")
		o.expectBackups("cache", "")
		if out := o.expect("swarm backup schedule show", 0, "Unprotected: .*volume cache"); strings.Contains(out, "volume wal") {
			o.T().Errorf("wal counts as unprotected: %s", out)
		}
		for _, b := range o.Repositories.Backups("/wal") {
			if !slices.Equal(b.GetGroup(), []string{"data", "wal"}) {
				o.T().Errorf("wal was captured with %v", b.GetGroup())
			}
		}
		// A cluster backup knows the new volumes, and has not displaced the scheduled one.
		files := strings.Fields(o.expect("swarm backup ls --format {{.Name}}", 0, "^"+first+`\S+\n$`))
		st := o.open("a/" + files[1])
		if set, _ := state.BackupSet(st, "wal"); len(set.GetSeries()) != 2 || len(st.Secrets().GetBackupKey()) == 0 {
			o.T().Errorf("the cluster's backup lacks the key or a series: %v", set)
		}
	})
}

func TestVolumeBackupFindings(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.writeInContainer("w1")
		o.Repositories.Fail(errors.New("quota exceeded"))
		o.expect("swarm backup schedule set -R key.pub --volumes "+o.WorkDir, 1, "cannot back up volume data: .*quota exceeded")
		o.AwaitFindings("volume-backup-failed:data")
		o.Repositories.Fail(nil)
		o.AwaitFindings("")
		o.Repositories.Damage("/data")
		o.expect("volume backups check data", 1, "the check of the backups of volume data failed")
		o.AwaitFindings("backup-check-failed:data")
		o.expect("events --since 1h --until 0s --filter type=volume", 0, "(?s)backup: failed.*backup: stored.*backup-check: failed")
		o.expect("timeline", 0, "(?s)backup +volume data +failed: [^\n]*quota exceeded.*volume-backup-failed: .*backup +volume data +stored.*the check failed")

		o.PowerOff(o.Nodes["w1"])
		time.Sleep(15 * time.Second)
		o.expectBackups("data", "w1:current")
		o.expect("swarm backup schedule run", 1, "cannot back up volume data: node w1 is down")
		o.do("node rm --force w1")
		o.expect("swarm backup schedule run", 1, "the current copy of volume data is missing")
	})
}

func TestVolumeBackupAfterDamage(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.createDB()
		o.schedule("--volumes", "a")
		o.Repositories.Damage("/data")
		o.expect("volume backups check data", 1, "damaged")
		o.expect("volume backups create data", 1, "may not be restorable.*move it away.*damaged")
		o.Repositories.Remove("/data")
		o.do("volume backups create data")
		o.AwaitFindings("")
	})
}

func TestVolumeBackupToVanishedDestination(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		dir := filepath.Join(o.WorkDir, "bucket")
		o.must(os.RemoveAll(dir))
		o.Repositories.Remove("")
		o.muster("volume backups check data", 1, "does not exist")
		o.muster("volume backups create data", 1, "volume data: the earlier backups are missing.*schedule set")
		if _, err := os.Stat(dir); err == nil {
			o.T().Error("the destination was created again")
		}
		o.do("swarm backup schedule set --volumes -R key.pub "+dir, "volume backups restore -f data")
		o.expectDB("w1", "saved")
	})
}

func TestUnreadableVolumeBackupIsNotSkipped(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		first := o.Repositories.Backups("/data")[0].GetId()
		o.fill("w1", "second", "data", "wal")
		o.do("volume backups create data")
		o.Repositories.DamageNewest("/wal")
		o.muster("volume backups restore -f data", 1, "of volume wal is damaged, and may be the newest")
		o.do("volume backups restore -f data " + first)
		o.expectDB("w1", "saved")
	})
}

func TestVolumeBackupsFollowScheduleChanges(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.createDB()
		o.schedule("--volumes", "a")
		password := o.expect("volume backups key -q data", 0, `^\w{64}\n$`)
		staging := filepath.Join(cluster.VolumeDir(o.Nodes["w1"], "data"), "../../.captures/data/backup")
		_, err := os.Stat(staging)
		o.must(err)
		o.do("swarm backup schedule rm")
		o.Eventually("the removal of the staging copy", func() bool {
			_, err := os.Stat(staging)
			return err != nil
		})
		o.schedule("--volumes", "b")
		o.expectBackups("data", "w1:current")

		o.do("service rm db", "swarm backup keygen other")
		o.Retry("volume rm data")
		o.schedule("-R other.pub", "b")
		time.Sleep(time.Second)
		files, _ := filepath.Glob(filepath.Join(o.WorkDir, "b/*/keys/volumes/data/password.age"))
		read := func(name string) io.Reader {
			data, err := os.ReadFile(name)
			o.must(err)
			return bytes.NewReader(data)
		}
		ids, err := age.ParseIdentities(read(filepath.Join(o.WorkDir, "other")))
		o.must(err)
		r, err := age.Decrypt(read(files[0]), ids...)
		o.must(err)
		if got, _ := io.ReadAll(r); string(got) != password {
			o.T().Errorf("the stored password is %q, want %q", got, password)
		}
	})
}

func TestBackupKeyIsNotDisclosed(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.createDB()
		o.schedule("--volumes", "a")
		key := o.State().Secrets().GetBackupKey()
		secrets := []string{strings.TrimSpace(o.expect("volume backups key -q data", 0, "")), hex.EncodeToString(key), base64.StdEncoding.EncodeToString(key)}
		for _, line := range []string{
			"info --format json", "volume inspect data", "swarm backup schedule show -f json", "events --since 1h --until 0s --format json", "audit --format json",
		} {
			if out := o.expect(line, 0, "."); slices.ContainsFunc(secrets, func(s string) bool { return strings.Contains(out, s) }) {
				o.T().Errorf("%s shows a key: %s", line, out)
			}
		}
	})
}

func TestIsolatedRestoreStoresNoVolumeBackups(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.createDB()
		o.schedule("--volumes --keep 1", "a")
		o.Restore("i1", o.Archive(), "--isolated --force", "")
		time.Sleep(30 * time.Second)
		o.RunWithInput("i1", "", "volume backups create data", 1, "no backup destination")
		o.RunWithInput("i1", "", "volume backups rm --former data", 1, "no backup destination")
		o.expectBackups("data", "w1:current")
	})
}
