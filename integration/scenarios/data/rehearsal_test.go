package data

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// destinationContent returns the files and the volume backups at the destination.
func (o *restoreOperator) destinationContent() map[string]string {
	o.T().Helper()
	content := make(map[string]string)
	o.must(filepath.WalkDir(filepath.Join(o.WorkDir, "bucket"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			data, readErr := os.ReadFile(path)
			content[path], err = string(data), readErr
		}
		return err
	}))
	for _, b := range o.Repositories.Backups("") {
		content[b.GetId()] = b.GetHostname()
	}
	return content
}

// servicesOn returns the service of each running container on a node, sorted.
func (o *restoreOperator) servicesOn(node string) (names []string) {
	for _, c := range cluster.Containers(o.Nodes[node]) {
		names = append(names, c.Task.GetServiceName())
	}
	slices.Sort(names)
	return names
}

func TestRehearsalOnlyReadsTheDestination(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		hook := scenario.ServeWebhook(o.Cluster, "i3")
		defer hook.Close()
		bucket := filepath.Join(o.WorkDir, "bucket")
		o.do("swarm backup schedule set --volumes --keep 1 --schedule @hourly -R key.pub "+bucket, "notify add watchdog --heartbeat 1m --url "+hook.URL,
			"swarm backup schedule run", "notify rm watchdog", "swarm backup schedule rm")
		time.Sleep(15 * time.Second)
		before, messages := o.destinationContent(), hook.Count(`"type"`)

		o.restoreCluster("--rehearse bucket", 0, `Restored:\n  volume data, as of .*volume wal, as of .*Running or completed: db\.\n.*swarm leave --force`)
		o.expectContent("i1", "saved", "data", "wal")
		o.fill("i1", "test data", "data", "wal")
		tryToWrite := func() {
			for _, line := range []string{
				"swarm backup schedule set --volumes -R key.pub " + bucket, "volume backups create data", "volume backups rm --former data",
				"volume backups check data", "notify add watchdog --url " + hook.URL, "swarm update --acme-directory https://ca.test/directory",
			} {
				o.muster(line, 1, "is a rehearsal")
			}
			o.muster("swarm backup schedule run", 1, "no backup schedule")
			o.muster("findings --format {{.Code}}:{{.Severity}}", 0, "^rehearsal:warning\n$")
		}
		tryToWrite()
		o.muster("swarm recover --force --yes", 0, "")
		o.Crash(o.Nodes["i1"])
		o.Restart(o.Nodes["i1"])
		time.Sleep(90 * time.Second)
		tryToWrite()
		o.muster("info", 0, "rehearsal")
		o.muster("volume backups ls --format {{.Node}} data", 0, "^w1\n")
		o.muster("volume backups restore --force data", 0, "")
		o.expectContent("i1", "saved", "data", "wal")

		if !maps.Equal(before, o.destinationContent()) || hook.Count(`"type"`) != messages {
			o.T().Errorf("the rehearsal changed the destination or sent a message: %s", hook.Bodies)
		}
		o.RunWithInput("m1", "", "node ls --format {{.Status}}", 0, "^(Ready\n){3}$")
		if got := o.servicesOn("w1"); !slices.Equal(got, []string{"db"}) {
			o.T().Errorf("the original runs %v", got)
		}
		o.muster("swarm leave --force", 0, "")
	})
}

func TestRecoveryOnTheHostOfARehearsal(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.restoreCluster("--rehearse bucket", 0, "")
		o.fill("i1", "test data", "data", "wal")
		o.muster("swarm backup -R key.pub rehearsal.age", 0, "")
		o.muster("swarm leave --force", 0, "^This node has left the cluster.\n$")
		o.fill("w1", "newest", "data", "wal")
		o.do("volume backups create data")
		o.loseAll()
		o.muster("swarm restore -i key rehearsal.age", 1, "a backup of a rehearsal")
		o.restoreCluster("--remove-unreachable bucket", 0, "")
		o.expectDB("i1", "newest")
	})
}

func TestRehearsalSparesTheHostsOwnVolumes(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.on = "w1"
		o.muster("swarm leave --force", 0, "")
		o.muster("swarm restore -i key --rehearse --force bucket", 1, `volumes that the rehearsal would change \(data, wal\)`)
		o.expectContent("w1", "saved", "data", "wal")
		for _, flags := range []string{"--allow-egress", "--rehearse --isolated", "--rehearse --availability drain"} {
			o.muster("swarm restore -i key bucket "+flags, 2, "rehears")
		}
	})
}

func TestRehearsalSelectsTasks(t *testing.T) {
	for flag, want := range map[string][]string{
		"":               {"db", "everywhere", "logged", "pinned", "spread", "spread"},
		"--allow-egress": {"agent", "db", "everywhere", "logged", "nfs", "pinned", "spread", "spread"},
	} {
		t.Run(flag, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				const create = "service create -d --name "
				o.do("node update --label-add disk=ssd w2",
					create+"pinned --constraint node.hostname==w2 --constraint node.labels.disk==ssd --mount source=own,target=/d redis",
					create+"spread --replicas 2 --replicas-max-per-node 1 nginx",
					create+"everywhere --mode global --constraint node.role==worker nginx",
					create+"logged --log-driver syslog --log-opt syslog-address=udp://192.0.2.99:514 nginx",
					create+"agent --network host nginx",
					"volume create --opt type=nfs --opt device=192.0.2.99:/export shared", create+"nfs --mount source=shared,target=/d nginx",
					create+"pruner --mount type=bind,source="+o.WorkDir+",target=/backups nginx")
				if r := o.Nodes["m1"].Muster(o.T().Context(), "service", "create", "-d", "--name", "report", "--mode", "replicated-job",
					"--schedule", "* * * * *", "--overlap", "queue", "nginx"); r.Status != 0 {
					o.T().Fatal(r.Err)
				}
				time.Sleep(150 * time.Second)
				o.do("swarm backup schedule run")
				o.restoreCluster("--rehearse bucket "+flag, 0, `Not started in a rehearsal:.*service pruner: .* could write to the backups.*service report: it is a scheduled job`)
				time.Sleep(150 * time.Second)
				if got := o.servicesOn("i1"); !slices.Equal(got, want) {
					o.T().Errorf("the rehearsal runs %v, want %v:\n%s", got, want, o.muster("node ps", 0, ""))
				}
				for _, c := range cluster.Containers(o.Nodes["i1"]) {
					if c.Task.GetServiceName() == "logged" && (c.Task.GetSpec().GetLog() == nil) != (flag == "") {
						o.T().Errorf("the log driver is %v", c.Task.GetSpec().GetLog())
					}
				}
				o.muster("swarm leave --force", 0, "")
			})
		})
	}
}

func TestRehearsalReportsFailures(t *testing.T) {
	for name, tt := range map[string]struct {
		stage func(o *restoreOperator)
		want  string
	}{
		"damaged backup": {func(o *restoreOperator) { o.Repositories.Damage("/wal") }, `Failed:\n  volume data: .*damaged.*service db: `},
		"no backup": {func(o *restoreOperator) {
			o.do("swarm backup schedule set --volumes=false -R key.pub "+filepath.Join(o.WorkDir, "bucket"),
				"service create -q --name cache --mount source=scratch,target=/d redis", "swarm backup schedule run")
		}, `Running or completed: db\.\nNot restored:\n  volume scratch .*Failed:\n  service cache: `},
		"the server exits": {func(o *restoreOperator) {
			o.Script("redis", executortest.Behaviour{ExitAfter: 3 * time.Second, Exit: executor.Exit{Code: 1}})
		}, `volume wal, as of .*Failed:\n  service db: `},
	} {
		t.Run(name, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				tt.stage(o)
				o.restoreCluster("--rehearse bucket", 1, tt.want)
				o.muster("swarm leave --force", 0, "")
			})
		})
	}
}

func TestOnlyARehearsalHasStandIns(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.muster("node update --label-add muster.stand-in=true w2", 1, "only allowed in a rehearsal")
		o.do("swarm backup -R key.pub cluster.age")
		o.restoreCluster("--rehearse cluster.age", 0, "")
		o.muster("node update --label-add muster.stand-in=true --label-add spare=yes i1", 0, "")
	})
}
