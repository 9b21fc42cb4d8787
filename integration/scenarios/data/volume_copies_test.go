package data

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
)

const createDB = "service create -q --name db --mount source=data,target=/d redis"

// volumeOperator is an operator who checks which copy of a volume a service runs on.
type volumeOperator struct{ scenario.Operator }

// withData runs f on a cluster with the workers w1 and w2 and the idle machine i1.
func withData(t *testing.T, managers int, f func(o volumeOperator)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: managers, Workers: 2, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		f(volumeOperator{scenario.Operator{Cluster: c}})
	})
}

// do runs commands on m1, each of which must succeed.
func (o volumeOperator) do(lines ...string) {
	o.T().Helper()
	for _, line := range lines {
		o.RunWithInput("m1", "", line, 0, "")
	}
}

// createDB starts the service db on w1, and writes a file to its volume.
func (o volumeOperator) createDB() {
	o.T().Helper()
	o.do("node update --availability pause w2", createDB, "node update --availability active w2")
	o.write("w1", "data")
}

func (o volumeOperator) write(node, volume string) {
	o.T().Helper()
	o.must(os.WriteFile(filepath.Join(cluster.VolumeDir(o.Nodes[node], volume), "rows"), nil, 0o600))
	time.Sleep(time.Second)
}

func (o volumeOperator) must(err error) {
	o.T().Helper()
	if err != nil {
		o.T().Fatal(err)
	}
}

func (o volumeOperator) hasRows(node, volume string) bool {
	_, err := os.Stat(filepath.Join(cluster.VolumeDir(o.Nodes[node], volume), "rows"))
	return err == nil
}

func (o volumeOperator) join(node string) {
	o.T().Helper()
	o.must(o.Nodes[node].Join(o.T().Context(), scenario.WorkerJoinRequest(o.Cluster)))
}

// awaitRunningOn waits until the only task of a service serves on a node.
func (o volumeOperator) awaitRunningOn(service, node string) {
	o.T().Helper()
	o.Eventually(service+" to run on "+node, func() bool {
		serving := o.Serving(service)
		return len(serving) == 1 && serving[0].GetNodeId() == o.Nodes[node].ID && lifecycle.Wanted(serving[0])
	})
}

// expectBlocked checks that a service stays without a task, for a reason that matches a pattern.
func (o volumeOperator) expectBlocked(service, reason string) {
	o.T().Helper()
	time.Sleep(30 * time.Second)
	for _, t := range o.Serving(service) {
		// The task of a node that is down keeps its last status until it is replaced.
		if n, _ := o.State().Node(t.GetNodeId()); !lifecycle.Down(n) {
			o.T().Fatalf("%s runs: %s", service, cluster.Line(t))
		}
	}
	o.RunWithInput(o.Leader().Name, "", "service ps --no-trunc "+service, 0, reason)
}

// expectDiagnosis checks that the diagnosis of a service matches a pattern.
func (o volumeOperator) expectDiagnosis(service, want string) {
	o.T().Helper()
	o.RunWithInput("m1", "", "service why "+service, 6, "(?s)"+want)
}

// moveDisk moves one host's volumes to another, as if the disk had been moved.
func (o volumeOperator) moveDisk(from, to string) {
	o.T().Helper()
	dir := func(node string) string { return filepath.Dir(filepath.Dir(cluster.VolumeDir(o.Nodes[node], "any"))) }
	o.must(os.RemoveAll(dir(to)))
	o.must(os.Rename(dir(from), dir(to)))
}

func TestLeaveAndRejoinKeepsData(t *testing.T) {
	withData(t, 3, func(o volumeOperator) {
		o.createDB()
		r := o.Nodes["w1"].Muster(o.T().Context(), "swarm", "leave", "--force")
		if r.Status != 0 || r.Out != "This node has left the cluster.\n" || !strings.Contains(r.Err, "volume data (service db)") {
			o.T().Errorf("swarm leave --force: %+v", r)
		}
		o.TransferLeadership(o.T().Context())
		o.expectBlocked("db", "its volume data is on node w1, which was removed.*volume choose --empty data")
		o.expectDiagnosis("db", "on node w1.*give up.*muster volume choose --empty data")
		o.RunWithInput("m1", "", "volume ls", 0, `data +w1 \(missing\) +db`)

		// The cluster keeps track of the missing copy even after the service and its task history are removed.
		o.do("service rm db", "service create -d --name db --mount source=data,target=/d redis")
		o.expectBlocked("db", "which was removed")
		o.join("w1")
		o.awaitRunningOn("db", "w1")
		o.RunWithInput("m1", "", "volume ls", 0, `data +w1 +db`)
	})
}

// The cluster still lists the old node, as down, when the machine joins again.
func TestRejoinWhileOldNodeIsStillListed(t *testing.T) {
	withData(t, 3, func(o volumeOperator) {
		o.createDB()
		old := o.Nodes["w1"].ID
		o.Isolate(o.Nodes["w1"])
		o.RunWithInput("w1", "", "swarm leave --force", 0, `volume data \(service db\)`)
		o.expectBlocked("db", "on node w1, which is down")
		o.expectDiagnosis("db", "node rm --force w1.*their services wait.*volume data.*give up")
		o.Heal(o.Nodes["w1"])
		o.join("w1")
		o.awaitRunningOn("db", "w1")
		time.Sleep(2 * time.Minute)
		o.TransferLeadership(o.T().Context())
		time.Sleep(time.Minute)
		if r := o.Nodes["m1"].Muster(o.T().Context(), "node", "rm", old); r.Status != 0 || r.Err != "" {
			o.T().Errorf("removing the former node: %+v", r)
		}
		o.do("service rm db", createDB)
		o.awaitRunningOn("db", "w1")
	})
}

func TestDataIsRecognizedByDiskNotHostname(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		o.RunWithInput("w1", "", "swarm leave --force", 0, "")
		o.moveDisk("w1", "i1")
		o.join("w1")
		o.expectBlocked("db", "which was removed")
		o.join("i1")
		o.awaitRunningOn("db", "i1")
	})
}

func TestStartEmptyAndReturnToOldCopy(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		o.RunWithInput("m1", "", "volume choose --empty data", 1, "in use by task db.1")
		r := o.Nodes["m1"].Muster(o.T().Context(), "node", "rm", "--force", "w1")
		if r.Status != 0 || r.Out != "w1\n" || !strings.Contains(r.Err, "volume data (service db) stays on node w1") {
			o.T().Errorf("node rm --force: %+v", r)
		}
		o.expectBlocked("db", "which was removed")
		o.RunWithInput("m1", "", "volume choose data", 2, "either --node or --empty")
		o.RunWithInput("m1", "", "volume choose --node w2 data", 1, "node w2 has no copy")
		o.RunWithInput("m1", "", "volume choose --empty data", 0, "copy on node w1 is superseded")
		o.awaitRunningOn("db", "w2")

		o.RunWithInput("w1", "", "swarm leave --force", 0, "")
		o.join("w1")
		o.do("service rm db", createDB)
		o.awaitRunningOn("db", "w2")
		o.RunWithInput("m1", "", "volume ls", 0, `w1 \(superseded\)`)

		o.do("volume choose --node w1 data")
		o.awaitRunningOn("db", "w1")
		if !o.hasRows("w1", "data") {
			o.T().Error("the first copy has lost its data")
		}
	})
}

// A task that starts on an empty volume must not be placed on the superseded copy.
func TestStartEmptyAvoidsSupersededCopy(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		o.do("service scale db=0", "node update --availability pause w2")
		time.Sleep(time.Minute)
		o.do("volume choose --empty data", "service scale -d db=1")
		o.expectBlocked("db", "superseded copy")
		o.do("node update --availability active w2")
		o.awaitRunningOn("db", "w2")
	})
}

func TestRecoveryListsAffectedVolumes(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		o.do("node promote w1")
		o.AwaitVoters("m1", "w1")
		o.Destroy(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.RunWithInput("m1", "", "swarm recover --dry-run", 0, `volume data \(service db\) stays on node w1`)
		o.do("swarm recover --yes")
		o.RunWithInput("m1", "", "node rm --force w1", 0, `volume data \(service db\)`)
		o.expectBlocked("db", "which was removed")
	})
}

// A backup that is restored on a former worker gives that host a new node ID. The host keeps its volumes.
func TestRestoreOnNodeWithData(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		archive := o.Archive()
		o.Destroy(o.Nodes["m1"])
		o.RunWithInput("w1", "", "swarm leave --force", 0, "")
		// No warning follows the loss summary, because the volume is on this host.
		o.Restore("w1", archive, "", `it is lost\.\n\nRestored the cluster`)
		time.Sleep(time.Minute)
		o.awaitRunningOn("db", "w1")
	})
}

// The backup records the volume on one node, but the volume has moved to another node since.
func TestRestoreAfterVolumeMove(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		archive := o.Archive()
		o.do("volume move data --to w2")
		o.Destroy(o.Nodes["m1"])
		o.Restore("i1", archive, "", "")
		o.expectBlocked("db", `nodes w1 \(missing\), w2 each have a copy`)
		o.RunWithInput("i1", "", "volume choose --node w2 data", 0, "")
		o.awaitRunningOn("db", "w2")
	})
}

func TestDockerAPIKeepsDataOfRemovedNode(t *testing.T) {
	for name, call := range map[string][3]string{
		"node rm":     {"m1", http.MethodDelete, "/nodes/w1?force=1"},
		"swarm leave": {"w1", http.MethodPost, "/swarm/leave?force=1"},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.createDB()
				transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
					return cluster.DialDocker(ctx, o.Nodes[call[0]])
				}}
				request, err := http.NewRequestWithContext(o.T().Context(), call[1], "http://docker"+call[2], nil)
				o.must(err)
				response, err := transport.RoundTrip(request)
				o.must(err)
				o.must(response.Body.Close())
				if response.StatusCode != http.StatusOK {
					o.T().Fatal(response.Status)
				}
				o.expectBlocked("db", "which was removed")
			})
		})
	}
}

func TestVolumeRestoreReplacesMissingCopy(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		backup := o.RunWithInput("m1", "", "volume backup --live data", 0, "")
		o.do("node rm --force w1")
		o.expectBlocked("db", "which was removed")
		o.RunWithInput("m1", backup, "volume restore --node w2 data", 0, "")
		o.awaitRunningOn("db", "w2")
		if !o.hasRows("w2", "data") {
			o.T().Error("the restored volume is empty")
		}
	})
}

func TestReadOnlyMountDoesNotSelectAuthoritativeCopy(t *testing.T) {
	const stack = `
services:
  db: {image: redis, volumes: ["data:/d"]}
  web: {image: redis, volumes: ["data:/d:ro"], deploy: {replicas: 2}}
volumes: {data: {}}`
	withData(t, 1, func(o volumeOperator) {
		o.RunWithInput("m1", stack, "stack deploy -c - s", 0, "service s_web: .*see an empty volume s_data")
		home := o.Node(o.Serving("s_db")[0].GetNodeId()).Name
		other := map[string]string{"w1": "w2", "w2": "w1"}[home]
		o.write(home, "s_data")
		for range 2 {
			// Restart the reader on the other node, so that the reader is the last service to use the volume.
			o.do("service update -q --force --constraint-add node.hostname==" + other + " s_web")
			o.RunWithInput("m1", "", "stack rm s", 0, `volume s_data \(services s_db, s_web\) stays on node `+home+";")
			o.RunWithInput("m1", stack, "stack deploy -c - s", 0, "")
			o.awaitRunningOn("s_db", home)
		}
	})
}

// A volume that is written on every node has no authoritative copy. A service that only reads it modifies none of the
// copies, so that service does not have to wait.
func TestReaderOfPerNodeVolumeDoesNotWait(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.do("service create -q --name agent --mode global --mount source=logs,target=/d redis")
		time.Sleep(time.Minute)
		o.do("service create -d --name reader --constraint node.role==worker --mount source=logs,target=/d,readonly redis")
		o.Eventually("the reader to run", func() bool { return len(o.Serving("reader")) == 1 })
	})
}

func TestSeveralWrittenCopies(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.do(createDB, "service scale db=2", "service scale db=1")
		time.Sleep(time.Minute)
		home := o.Node(o.Serving("db")[0].GetNodeId()).Name
		o.do("service update -q --force db")
		o.awaitRunningOn("db", home) // the node is chosen from the task history

		o.do("service scale db=0")
		time.Sleep(time.Minute)
		o.do("service scale -d db=1")
		o.expectBlocked("db", "nodes w1, w2 each have a copy of its volume data.*volume choose --node NODE data")
		o.expectDiagnosis("db", "muster volume choose --node NODE data")
		o.do("volume choose --node w2 data")
		o.awaitRunningOn("db", "w2")

		o.join("i1")
		o.RunWithInput("m1", "", "volume move data --to w1", 1, "node w1 has another copy")
		o.do("volume move data --to i1")
		o.awaitRunningOn("db", "i1")
	})
}

func TestMissingPerSlotVolumeBlocksOnlyItsSlot(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.do("service create -q --name db --replicas 2 --mount source=data-{{.Task.Slot}},target=/d redis",
			"service create -q --name agent --mode global --mount source=cache,target=/d redis")
		o.RunWithInput("w1", "", "swarm leave --force", 0, `volume data-\d \(service db\)`)
		o.join("i1")
		time.Sleep(time.Minute)
		o.awaitRunningOn("db", "w2")
		if n := len(o.Serving("agent")); n != 2 {
			o.T().Errorf("a global service with a volume on each node has %d tasks, want 2", n)
		}
		o.join("w1")
		o.Eventually("the second slot on w1", func() bool {
			serving := o.Serving("db")
			return len(serving) == 2 && (serving[0].GetNodeId() == o.Nodes["w1"].ID || serving[1].GetNodeId() == o.Nodes["w1"].ID)
		})
	})
}

// A global service that is constrained to one node is a common way to run a database.
func TestGlobalServiceWaitsForOnlyCopy(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.do("service create -q --name db --mode global --constraint node.hostname==w1 --mount source=data,target=/d redis")
		o.RunWithInput("w1", "", "swarm leave --force", 0, "")
		o.moveDisk("w1", "i1")
		o.join("w1")
		o.expectBlocked("db", "which was removed")
		o.do("volume choose --empty data")
		o.awaitRunningOn("db", "w1")
	})
}

func TestOtherServiceWaitsForData(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createDB()
		o.do("service create -q --name renamed redis", "service rm db", "node update --availability drain w1",
			"service update -d --mount-add source=data,target=/d renamed")
		o.RunWithInput("w1", "", "swarm leave --force", 0, "volume data")
		o.do("service scale renamed=0", "service scale -d renamed=1")
		o.expectBlocked("renamed", "which was removed")
		o.do("service update -d --constraint-add node.hostname==w2 renamed")
		o.join("w1")
		o.expectBlocked("renamed", "its volume data is on node w1: node.hostname==w2 is not met")
		o.do("service update -d --constraint-rm node.hostname==w2 renamed")
		o.awaitRunningOn("renamed", "w1")
	})
}

func TestVanishedVolumeDirectory(t *testing.T) {
	for name, restart := range map[string]func(o volumeOperator){
		"found by the next task": func(o volumeOperator) { o.do("service scale db=0", "service scale -d db=1") },
		"found after a reboot": func(o volumeOperator) {
			o.PowerOff(o.Nodes["w1"])
			o.Heal(o.Nodes["w1"])
			o.Restart(o.Nodes["w1"])
		},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.createDB()
				dir := filepath.Dir(cluster.VolumeDir(o.Nodes["w1"], "data"))
				aside := filepath.Join(dir, "../../data")
				o.must(os.Rename(dir, aside))
				restart(o)
				o.expectBlocked("db", "its volume data has disappeared from node w1")
				o.must(os.Rename(aside, dir))
				o.StopGracefully(o.Nodes["w1"])
				o.Restart(o.Nodes["w1"])
				o.awaitRunningOn("db", "w1")
			})
		})
	}
}

// State format 2 cannot record a missing copy, so the volume is paused instead.
func TestNodeRemovalInFormatTwo(t *testing.T) {
	for name, remove := range map[string][2]string{"leave": {"w1", "swarm leave --force"}, "rm": {"m1", "node rm --force w1"}} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.StopGracefully(o.Nodes["m1"])
				cluster.FoundedWithFormat(o.Nodes["m1"], format.Second)
				o.Restart(o.Nodes["m1"])
				o.AwaitSessions(time.Minute, "w1", "w2")
				o.createDB()
				o.RunWithInput(remove[0], "", remove[1], 0, `(?s)volume data \(service db\).*paused.*--availability active`)
				o.expectBlocked("db", "its volume data is paused, and no node has its data")
				o.RunWithInput("m1", "", "volume choose --empty data", 1, "needs state format 3")
				if name == "rm" {
					o.do("swarm upgrade --finalize")
					o.expectBlocked("db", "its volume data is paused, and no node has its data")
					o.RunWithInput("w1", "", "swarm leave --force", 0, "")
				}
				o.join("w1")
				o.AwaitSessions(time.Minute, "w1")
				o.do("volume update --availability active data")
				o.awaitRunningOn("db", "w1")
			})
		})
	}
}
