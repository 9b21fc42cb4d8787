package data

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/executor/executortest"
)

const releasedStack = `
services:
  db: {image: redis, volumes: ["data:/d"], secrets: [password]}
  web: {image: "nginx:1"}
volumes: {data: {}}
secrets: {password: {external: true}}
`

// withReleasedStack runs f while the stack shop has a backup with its first release and password.
func withReleasedStack(t *testing.T, f func(o *restoreOperator)) {
	t.Helper()
	withRestores(t, 1, func(o *restoreOperator) {
		o.RunWithInput("m1", "old", "secret create password -", 0, "")
		o.do("node update --availability pause w2")
		o.RunWithInput("m1", releasedStack, "stack deploy -c - shop", 0, "")
		o.fill("w1", "first", "shop_data")
		o.do("volume backups create shop_data")
		f(o)
	})
}

// release changes the password, and the image of the service that does not mount the volume.
func (o *restoreOperator) release() {
	o.RunWithInput("m1", "new", "secret update password -", 0, "")
	o.RunWithInput("m1", strings.Replace(releasedStack, "nginx:1", "nginx:2", 1), "stack deploy --on-drift keep -c - shop", 0, "")
	time.Sleep(15 * time.Second)
	o.fill("w1", "second", "shop_data")
}

func (o *restoreOperator) lastClusterBackup() string {
	return o.State().Cluster().GetBackups().GetLastSuccess().GetName()
}

func (o *restoreOperator) expectMatch(out string) {
	o.T().Helper()
	if strings.Contains(out, "does not match") {
		o.T().Errorf("a matching set is reported as a mismatch: %s", out)
	}
}

func TestRecoveryBringsBackAMatchingSet(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.release()
		o.do("volume backups create shop_data")
		covered := o.lastClusterBackup()
		o.backUpLater("shop_data")
		if o.lastClusterBackup() != covered {
			o.T().Error("the cluster was backed up again without a change")
		}
		o.loseAll()
		o.expectMatch(o.restoreCluster("--remove-unreachable bucket", 0, ""))
		o.expectContent("i1", "second", "shop_data")
		web, _ := o.State().ServiceByName("shop_web")
		db, _ := o.State().ServiceByName("shop_db")
		password, _ := o.State().FileContent(db.GetFiles()[0].GetFileId(), db.GetFiles()[0].GetRevision())
		if image := web.GetSpec().GetTask().GetContainers()[0].GetImage(); image != "nginx:2" || string(password) != "new" {
			o.T().Errorf("the second data has the image %s and the password %q", image, password)
		}
	})
}

func (o *restoreOperator) backUpLater(name string) {
	time.Sleep(2 * time.Second)
	o.do("volume backups create " + name)
}

func TestRecoveryReportsAMismatch(t *testing.T) {
	const differences = "does not match.*secret password had another value.*shop_web ran nginx:"
	t.Run("older data", func(t *testing.T) {
		withReleasedStack(t, func(o *restoreOperator) {
			o.release()
			o.do("swarm backup -R key.pub cluster.age")
			o.loseAll()
			o.restoreCluster("--dry-run --remove-unreachable cluster.age", 0, "shop_data: .*"+differences+"1 instead of nginx:2")
			o.restoreCluster("--remove-unreachable cluster.age", 0, "shop_data is restored, but the backup "+differences+"1 instead of nginx:2")
		})
	})
	t.Run("older cluster", func(t *testing.T) {
		withReleasedStack(t, func(o *restoreOperator) {
			o.do("swarm backup -R key.pub bucket/cluster.age")
			o.release()
			o.do("volume backups create shop_data")
			o.loseAll()
			o.on = "i1"
			o.muster("backup restore --yes -i key bucket/cluster.age", 0, "check the application:\n  volume shop_data: .*"+differences+"2 instead of nginx:1")
		})
	})
}

func TestRestoreInARunningClusterReportsAMismatch(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.do("service scale shop_web=2", "service update -q --force shop_db", "swarm backup schedule rotate-key")
		first := o.Repositories.Backups("/shop_data")[0].GetId()
		o.expectMatch(o.muster("backup restore --dry-run shop_data "+first, 0, ""))
		o.release()
		o.do("service update -q --env-add MODE=new shop_db")
		const differences = "shop_db had other settings.*secret password had another value.*shop_web ran nginx:1 instead of nginx:2"
		o.muster("backup restore --dry-run shop_data "+first, 0, differences)
		o.muster("volume backups restore -f shop_data "+first, 0, "shop_data is restored, but .*"+differences)
		o.expectMatch(o.muster("volume backups restore --to copy shop_data "+first, 0, ""))
	})
}

func TestFirstBackupWaitsForItsService(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		expect := func(name string, after time.Duration, want int) {
			o.T().Helper()
			time.Sleep(after)
			if got := len(o.Repositories.Backups("/" + name)); got != want {
				o.T().Fatalf("volume %s has %d backups, want %d", name, got, want)
			}
		}
		o.Script("unhealthy", executortest.Behaviour{HealthyAfter: 24 * time.Hour})
		o.Script("starting", executortest.Behaviour{HealthyAfter: 2 * time.Minute})
		const create = "service create -d --health-cmd check --health-start-period 2h "
		o.do("service create -d --name plain --mount source=plain,target=/d redis",
			create+"--name late --mount source=late,target=/d starting",
			create+"--name slow --mount source=slow,target=/d unhealthy",
			create+"--name asked --mount source=asked,target=/d unhealthy")
		expect("plain", 20*time.Second, 0)
		expect("plain", 20*time.Second, 1)
		o.do("volume backups create asked")
		expect("asked", time.Second, 1)
		expect("late", time.Minute, 0)
		expect("late", time.Minute, 1)
		expect("slow", 11*time.Minute, 0)
		expect("slow", 2*time.Minute, 1)
		expect("plain", 31*time.Minute, 2)
		expect("slow", 0, 2)
	})
}

func TestSetupRepairsAnEmptiedDestination(t *testing.T) {
	for name, noticed := range map[string]bool{"noticed": true, "unnoticed": false} {
		t.Run(name, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				o.must(os.RemoveAll(filepath.Join(o.WorkDir, "bucket")))
				o.Repositories.Remove("")
				o.fill("w1", "latest", "data", "wal")
				if noticed {
					o.muster("volume backups create data", 1, "are missing.*muster backup setup")
				}
				o.muster("backup setup", 1, "mount it on all nodes, or add --force")
				o.muster("backup setup --schedule @hourly", 1, "mount it on all nodes, or add --force")
				if list := o.Repositories.Backups(""); len(list) > 0 {
					o.T().Fatalf("a directory that may be unmounted has the backups %v", list)
				}
				o.muster("backup setup --force", 0, "have vanished")
				o.AwaitFindings("")
				o.loseAll()
				o.restoreCluster("--remove-unreachable bucket", 0, "")
				o.expectDB("i1", "latest")
			})
		})
	}
}

func TestSetupRepairsAnEmptiedBucket(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		endpoint, stop := serveBucket(o, "i1")
		o.Environment = map[string]string{"MUSTER_CONTEXT_DIR": o.T().TempDir(), "AWS_ENDPOINT_URL": endpoint, "AWS_ACCESS_KEY_ID": "good", "AWS_SECRET_ACCESS_KEY": "s"}
		o.do("backup setup s3://acme/prod")
		o.must(stop())
		o.Repositories.Remove("")
		_, stop = serveBucket(o, "i1")
		defer func() { _ = stop() }()
		o.muster("backup setup", 0, "have vanished")
	})
}

func TestSetupKeepsTheRotatedKey(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		o.Environment = map[string]string{"MUSTER_CONTEXT_DIR": o.T().TempDir()}
		setup := "backup setup " + filepath.Join(o.WorkDir, "bucket")
		o.do(setup, "swarm backup keygen new.key", "swarm backup schedule rotate-key -R new.key.pub")
		const show = "swarm backup schedule show --format {{.Recipients}}"
		rotated := o.muster(show, 0, "")
		o.do("swarm backup schedule rm")
		if out := o.muster(setup, 0, "key of the last schedule"); strings.Contains(out, "Replaced") || o.muster(show, 0, "") != rotated {
			o.T().Errorf("the setup has not kept the recipients %s: %s", rotated, out)
		}
	})
}

func TestSetupReplacesARejectedAccessKey(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		endpoint, stop := serveBucket(o, "i1")
		defer func() { _ = stop() }()
		laptop := o.T().TempDir()
		o.Environment = map[string]string{"MUSTER_CONTEXT_DIR": laptop, "AWS_ENDPOINT_URL": endpoint, "AWS_ACCESS_KEY_ID": "good", "AWS_SECRET_ACCESS_KEY": "s"}
		o.do("backup setup s3://acme/prod")
		key := filepath.Join(laptop, "backup-keys", o.State().Cluster().GetId()+".key")
		o.Environment["AWS_ACCESS_KEY_ID"] = "good2"
		o.muster("backup setup", 0, "keeps its access key")
		spec := o.State().Cluster().GetBackups().GetSpec()
		o.RunWithInput("m1", "AWS_ACCESS_KEY_ID=restricted\nAWS_SECRET_ACCESS_KEY=s\n", "secret update "+spec.GetS3Secret()+" -", 0, "")
		o.output("backup setup", 1, "keeps its access key")
		o.RunWithInput("m1", "AWS_ACCESS_KEY_ID=revoked\nAWS_SECRET_ACCESS_KEY=s\n", "secret update "+spec.GetS3Secret()+" -", 0, "")
		o.muster("volume backups create shop_data", 1, `403.*run "muster backup setup s3://acme/prod"`)
		o.muster("backup setup", 0, "Updating the access key")
		if stored, _ := state.BackupSecret(o.State(), spec); !strings.Contains(string(stored), "good2") {
			o.T().Errorf("the secret contains %q", stored)
		}
		o.muster("swarm backup inspect -i "+key+" s3://acme/prod", 0, o.State().Cluster().GetId())
	})
}

func TestCacheStartsEmptyAfterARecovery(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume create --label muster.backup=off scratch", "volume create --label muster.backup=off kept",
			"service update -q --mount-add source=scratch,target=/c db", "service create -q --name other --mount source=kept,target=/d redis")
		time.Sleep(time.Second)
		o.do("volume backups create kept", "volume backups create data")
		o.loseAll()
		o.on = "i1"
		o.muster("backup restore --yes -i key ./bucket", 0,
			"start empty[^\n]*\n  volume scratch.*volume kept, as of.*Running or completed: db, other.*Started empty:\n  volume scratch .service db.")
		o.expectContent("i1", "saved", "data", "wal")
	})
}

func TestVolumeStartsEmptyOnlyOnRequest(t *testing.T) {
	for setting, restore := range map[string]string{"off": "swarm restore --remove-unreachable", "external": "backup restore"} {
		t.Run(setting, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				o.do("volume create --label muster.backup="+setting+" own", "service create -q --name other --mount source=own,target=/d redis")
				time.Sleep(time.Second)
				o.do("swarm backup schedule run")
				o.loseAll()
				o.on = "i1"
				status := map[string]int{"external": 1}[setting]
				o.expectNone(o.muster(restore+" --yes -i key ./bucket", status, "not restored:\n  volume own "), "start empty")
				time.Sleep(5 * time.Minute)
				o.expectBlocked("other", "its volume own")
			})
		})
	}
}

func TestExternalVolumeOfAStackDoesNotStartEmpty(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		o.do("volume update --backup external shop_files", "backup setup "+o.WorkDir)
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.muster("backup restore -y shop", 1, "cannot restore shop_files")
		o.awaitTaskOn("shop_db", "w2")
		o.expectBlocked("shop_web", "shop_files")
	})
}

func TestCacheDoesNotBlockTheRestoreOfAStack(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		o.do("volume update --backup off shop_files", "backup setup "+o.WorkDir)
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.muster("backup restore -y shop", 0, "Start shop_files empty")
		o.awaitTaskOn("shop_web", "w2")
		o.awaitTaskOn("shop_db", "w2")
		o.expectContent("w2", "saved", "shop_data")
	})
}

// Until that backup, a recovery would bring back the data that the restore has replaced.
func TestRestoredCopyIsBackedUpImmediately(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.muster("volume backups restore --force data", 0, "")
		o.Within(15*time.Second, "a backup of the restored copy", func() bool { return len(o.Repositories.Backups("/data")) == 2 })
	})
}

// Another backup of the cluster would pair this data with the new password.
func TestStatusReportsAMismatch(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.expectMatch(o.muster("backup status", 0, ""))
		o.release()
		o.muster("backup status --exit-code", 0, `volume shop_data: its newest backup does not match.*"muster volume backups create shop_data"`)
		o.do("volume backups create shop_data")
		o.expectMatch(o.muster("backup status", 0, ""))
	})
}

func TestBackupOfAStoppedStackReportsLaterChanges(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.do("stack rm shop")
		o.backUpLater("shop_data")
		o.RunWithInput("m1", releasedStack, "stack deploy -c - shop", 0, "")
		o.expectMatch(o.muster("backup restore --dry-run shop_data", 0, ""))
		o.release()
		o.muster("backup restore --dry-run shop_data", 0, "does not match.*secret password had another value.*shop_web ran nginx:1 instead of nginx:2")
	})
}

// A new stack has no updates, so only the record of the earlier backup shows the difference.
func TestBackupOfAStoppedStackIsComparedWithANewStack(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.do("stack rm shop")
		o.backUpLater("shop_data")
		backups := strings.Fields(o.muster("volume backups ls -q shop_data", 0, ""))
		o.RunWithInput("m1", "new", "secret update password -", 0, "")
		o.RunWithInput("m1", releasedStack, "stack deploy -c - shop", 0, "")
		o.muster("backup status", 0, "volume shop_data: its newest backup does not match")
		o.do(o.advisedDeploy("backup restore -y shop_data "+backups[len(backups)-1], "shop_data") + " -y")
		o.expectMounted("/run/secrets/password", "old")
	})
}

func TestBackupWithoutAnyRecordReportsNewServices(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.do("stack rm shop")
		o.backUpLater("shop_data")
		backups := strings.Fields(o.muster("volume backups ls -q shop_data", 0, ""))
		for _, earlier := range backups[:len(backups)-1] {
			o.do("volume backups rm --force shop_data " + earlier)
		}
		time.Sleep(time.Second)
		o.RunWithInput("m1", releasedStack, "stack deploy -c - shop", 0, "")
		o.muster("backup restore --dry-run shop_data", 0, "does not match.*service shop_db was created later")
		o.release()
		o.muster("backup restore --dry-run shop_data", 0, "does not match.*service shop_db was updated later")
	})
}

func TestNewVolumeNeedsNoBackupsOfARemovedOne(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.do("stack rm --volumes shop")
		o.Repositories.Remove("/shop_data")
		time.Sleep(time.Minute)
		o.RunWithInput("m1", releasedStack, "stack deploy -c - shop", 0, "")
		o.fill("w1", "new", "shop_data")
		o.do("volume backups create shop_data")
		o.AwaitFindings("")
	})
}

// The earlier backup of the cluster has the old password.
func TestStatusNoticesTheLossOfTheClustersLastBackup(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.release()
		o.do("volume backups create shop_data")
		o.must(os.Remove(filepath.Join(o.WorkDir, "bucket", o.lastClusterBackup())))
		o.muster("backup status --exit-code", 1, `shop_data +changes since[^\n]*unknown \(backup-missing\).*has disappeared.*muster backup setup`)
		o.do("backup setup", "backup status --exit-code")
	})
}
