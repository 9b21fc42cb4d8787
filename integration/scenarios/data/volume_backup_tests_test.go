package data

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/volume/scratch"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// startTestedDB starts the service db on w1 with the volumes data and wal, and backs them up.
func (o backupOperator) startTestedDB(options string) {
	o.T().Helper()
	o.do("node update --availability pause w2",
		"service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w "+options+" redis", "node update --availability active w2")
	o.must(os.WriteFile(filepath.Join(cluster.VolumeDir(o.Nodes["w1"], "data"), "rows"), []byte("row"), 0o600))
	time.Sleep(15 * time.Second)
	o.schedule("--volumes --keep 1", "a")
	o.do("swarm backup schedule apply-retention") // in case it replaces a schedule
}

// scratchTasks returns the running containers and the copies of backup tests, as NODE/ID.
func (o backupOperator) scratchTasks() (found []string) {
	for name, n := range o.Nodes {
		ids := n.Runtime.Running()
		dirs, _ := os.ReadDir(filepath.Dir(cluster.VolumeDir(n, ".tasks")))
		for _, d := range dirs {
			ids = append(ids, d.Name())
		}
		for _, id := range ids {
			if scratch.IsTask(id) && !slices.Contains(found, name+"/"+id) {
				found = append(found, name+"/"+id)
			}
		}
	}
	return found
}

func (o backupOperator) expectNoScratch() {
	o.T().Helper()
	if left := o.scratchTasks(); len(left) > 0 {
		o.T().Fatalf("backup tests have left %v", left)
	}
}

func (o backupOperator) lastPass(name string) time.Time {
	return state.VolumeBackupTest(o.State(), name).GetPassed().GetAt().AsTime()
}

func TestBackupTestVerdicts(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.RunWithInput("m1", "hunter2", "secret create password -", 0, "")
		o.startTestedDB("--secret password --publish 6379:6379 --replicas-max-per-node 1")
		live := o.Tasks("db")
		o.expect("volume backups test data", 0, `(?s)passed its test.*node w1: restoring backup \w+ of volume wal`)
		o.expect("volume ls --protection", 0, `(?s)TEST PASSED\n.*data .* ago +.* ago\n`)
		o.expect("volume backups ls --format {{.Test}} data", 0, "^passed ")

		o.T().Log("without a health check, the command is repeated while the database starts")
		o.Script("redis", executortest.Behaviour{HealthyAfter: 20 * time.Second, Failing: "broken", Output: "no such table"})
		o.do("volume update --backup-test query data", "volume backups test data")
		o.do("volume update --backup-test broken data")
		o.expect("volume backups test data", 1, "(?s)no such table.*failed its test: the command kept exiting with status 1")
		o.expect("findings", 0, `(?s)backup-test-failed.*backup \w+ of \S+ passed.*last output: no such table`)
		o.expect("volume inspect --pretty data", 0, `(?s)Last test passed:.* ago \(failing\).*Warning:.*no such table`)

		o.T().Log("a test that cannot run is no verdict")
		o.Script("redis", executortest.Behaviour{PrepareErr: errors.New("no such image")})
		o.do("volume update --backup-test ready data")
		o.expect("volume backups test data", 1, "cannot test the backup of volume data: node w1: .*no such image")
		o.AwaitFindings("backup-test-failed:data backup-test-blocked:data")

		o.Script("redis", executortest.Behaviour{ExitAfter: 2 * time.Second, Exit: executor.Exit{Code: 1}})
		o.expect("volume backups test data", 1, "failed its test: the service stopped: exit status 1")
		o.Script("redis", executortest.Behaviour{})
		o.do("volume backups test data")
		o.AwaitFindings("backup-test-failed:data") // the failure of the command "broken"
		o.do("volume backups create data", "volume backups accept data")
		o.AwaitFindings("")
		o.expectNoScratch()
		if now := o.Tasks("db"); len(now) != 1 || now[0].GetVersion() != live[0].GetVersion() {
			o.T().Errorf("the tests have changed the tasks to %v", now)
		}
		o.expect("volume ls -q", 0, "^data\nwal\n$")

		o.must(os.Remove(filepath.Join(cluster.VolumeDir(o.Nodes["w1"], "data"), "rows")))
		o.backUp("data", 1)
		o.expect("volume backups test data", 1, "failed its test: the backup is empty")
		o.Repositories.Damage("/data")
		o.expect("volume backups test data", 1, "failed its test: .*damaged")
		o.expectNoScratch()
	})
}

func TestBackupTestWaitsForTheHealthCheck(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.startTestedDB("--health-cmd ping --health-start-period 1h --health-start-interval 5s --update-progress-deadline 2m")
		o.Script("redis", executortest.Behaviour{HealthyAfter: 90 * time.Second})
		o.do("volume update --backup-test query data", "volume backups test data")
		o.Script("redis", executortest.Behaviour{HealthyAfter: time.Hour})
		o.expect("volume backups test data", 1, "failed its test: the service was not ready within 2m")
		o.expectNoScratch()
	})
}

func TestLastPassedBackupIsKept(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.startTestedDB("")
		o.backUp("data", 1)
		o.do("volume backups test data")
		passed := state.VolumeBackupTest(o.State(), "data").GetPassed().GetBackupIds()
		expectReasons := func(want string) {
			o.backUp("data", 2)
			for _, name := range []string{"data", "wal"} {
				_, rest, _ := strings.Cut(o.expect("volume backups ls --format {{.ID}}={{.Kept}} "+name, 0, ""), passed[name][:8]+"=")
				if got, _, _ := strings.Cut(rest, "\n"); got != want {
					o.T().Fatalf("the backup of %s that passed first is kept as %q, want %q", name, got, want)
				}
			}
		}
		expectReasons("tested")
		o.do("volume backups test data")
		expectReasons("")
	})
}

func TestScheduledBackupTestSurvivesFailures(t *testing.T) {
	withBackups(t, 3, func(o backupOperator) {
		o.startTestedDB("")
		o.Script("redis", executortest.Behaviour{ExecDelay: 10 * time.Second})
		for i, interrupt := range []func() *cluster.Node{o.Leader, func() *cluster.Node { return o.Nodes["w1"] }} {
			began := time.Now()
			o.do("volume update --backup-test query" + strings.Repeat("2", i) + " data")
			time.Sleep(3 * time.Second)
			if running := o.scratchTasks(); len(running) != 1 || !strings.HasPrefix(running[0], "w1/") {
				o.T().Fatalf("the tests are %v", running)
			}
			victim := interrupt()
			o.Crash(victim)
			o.Within(3*time.Minute, "the test to pass", func() bool { return o.lastPass("data").After(began) })
			o.Restart(victim)
			o.Within(time.Minute, "the removal of the copies", func() bool { return len(o.scratchTasks()) == 0 })
			o.awaitRunningOn("db", "w1")
		}
		o.AwaitFindings("")
	})
}

func TestBackupTestNeedsRoomAndAService(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.startTestedDB("--reserve-cpu 40 --constraint node.role==worker")
		o.expect("volume backups test data", 0, "node w2: starting service db")
		o.do("node update --availability pause w2")
		o.expect("volume backups test data", 1, "cannot test .*no node can run another task of service db")
		o.expect("volume backups test nope", 1, "no volume")
		if out := o.expect("volume update --backup-test-service db data", 0, ""); strings.Contains(out, "no service") {
			o.T().Errorf("for the volume's own service: %s", out)
		}
		o.expect("volume update --backup-test-service web data", 0, "warning: volume data: no service web mounts the volume")
		o.expect("volume backups test data", 1, "no service web mounts the volume")
		o.do("volume update --backup-test-service default data", "service rm db")
		o.expect("volume backups test data", 1, "no service mounts the volume")
		o.AwaitFindings("")
	})
}

func TestBackupTestsPauseWithoutADestination(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.startTestedDB("")
		o.Script("redis", executortest.Behaviour{ExecDelay: 10 * time.Second})
		o.do("volume update --backup-test query data")
		time.Sleep(3 * time.Second)
		o.do("volume update --backup-test query2 data", "swarm backup schedule rm")
		time.Sleep(5 * time.Minute)
		if status := state.VolumeBackupTest(o.State(), "data"); status.GetRunning() != nil || status.GetBlocked() != nil {
			o.T().Errorf("without a destination, the tests are %v", status)
		}
		o.expectNoScratch()
	})
}

func TestBackupTestOfAStandaloneVolumeIsRejected(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.writeInContainer("w1")
		o.schedule("--volumes", "a")
		o.expect("volume update --backup-test ready data", 1, "does not start standalone containers")
		o.expect("volume backups test data", 1, "neither jobs nor standalone containers")
	})
}

func TestBackupTestNeedsTheFifthFormat(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Fourth)
		o.Restart(o.Nodes["m1"])
		o.expect("volume create --backup-test ready data", 1, "needs state format 5")
		o.do("volume create --backup-test off data")
		o.expect("volume backups test data", 1, "needs state format 5")
	})
}

func TestBackupTestIsAuthorizedLikeAnExec(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		ctx, a := o.T().Context(), scenario.StackLabel("a")
		o.do("volume create --label com.docker.stack.namespace=a data")
		o.schedule("", "a")
		ci := scenario.ConnectUser(ctx, o.Cluster, "ci", "deployer,stack=a")
		defer ci.Close()
		const command, denied = `{key:"muster.backup.test" value:"env"}`, "permission to execute commands"
		ci.Expect(ctx, `UpdateVolume name:"data" add_labels`+command, scenario.Succeeds)

		o.T().Log("another team's service mounts the volume later")
		o.startTestedDB("")
		for range 2 {
			o.expect("volume backups test data", 1, "may not execute commands in service db")
		}
		o.AwaitFindings("backup-test-blocked:data")
		ci.Expect(ctx, `GetVolume name:"data"`, "blocked", "!service db")
		ci.Expect(ctx, `ListFindings`, scenario.Succeeds, "!service db")
		o.do("volume update --backup-test default data")
		for _, write := range []string{
			`UpdateVolume name:"data" add_labels` + command,
			`UpdateVolume name:"data" add_labels{key:"muster.backup.test.service" value:"db"}`,
			`Apply stack:"a" objects{volumes{spec{name:"data" labels` + command + `}}}`,
			`CreateService spec{name:"a_x" ` + a + ` replicated{} task{containers{image:"redis" mounts{target:"/d" volume{volume{name:"data" labels` + command + `}}}}}}`,
			`TestVolumeBackup name:"data"`,
		} {
			ci.Expect(ctx, write, denied)
		}

		o.T().Log("the output of that service stays hidden")
		o.Script("redis", executortest.Behaviour{Health: &clusterpb.HealthCheck{Test: []string{"CMD", "ping"}}, Failing: "ping", Output: "hunter2"})
		o.expect("volume backups test data", 1, "hunter2")
		o.AwaitFindings("backup-test-failed:data")
		o.expect("findings", 0, "hunter2")
		ci.Expect(ctx, `GetVolume name:"data"`, "failed", "!hunter2")
		ci.Expect(ctx, `ListFindings`, scenario.Succeeds, "!hunter2")
	})
}
