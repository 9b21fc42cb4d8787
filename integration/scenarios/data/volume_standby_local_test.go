package data

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
)

func (o standbyOperator) on(node, line string, status int, want string) string {
	o.T().Helper()
	return o.RunWithInput(node, "", line, status, want)
}

// editRounds changes a node's record of its standbys while its daemon is stopped.
func (o standbyOperator) editRounds(node string, edit func(round map[string]json.RawMessage)) {
	o.T().Helper()
	o.StopGracefully(o.Nodes[node])
	file := filepath.Join(cluster.VolumeDir(o.Nodes[node], "data"), "../../.standby/.rounds.json")
	raw, err := os.ReadFile(file)
	o.must(err)
	var rounds map[string]map[string]json.RawMessage
	o.must(json.Unmarshal(raw, &rounds))
	for _, round := range rounds {
		edit(round)
	}
	raw, err = json.Marshal(rounds)
	o.must(err)
	o.must(os.WriteFile(file, raw, 0o600))
	o.Restart(o.Nodes[node])
}

func asRelease040(round map[string]json.RawMessage) {
	delete(round, "cluster")
	delete(round, "node")
}

// loseOthers leaves w2 as the only host, outside the cluster.
func (o standbyOperator) loseOthers() {
	o.T().Helper()
	o.PowerOff(o.Nodes["w1"])
	o.PowerOff(o.Nodes["m1"])
	o.on("w2", "volume failover data", 1, "muster volume standby restore")
	o.on("w2", "swarm leave --force", 0, `standby of volume data from \S+ stays on this host: "muster volume standby restore data"`)
}

func TestNewClusterKeepsTheStandbyOfAnother(t *testing.T) {
	for name, edit := range map[string]func(map[string]json.RawMessage){"current": func(map[string]json.RawMessage) {}, "release 0.4.0": asRelease040} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				o.loseOthers()
				o.editRounds("w2", edit)
				o.on("w2", "swarm init", 0, "")
				time.Sleep(time.Minute)
				o.on("w2", "volume standby ls", 0, `data +data .* orphaned\nwal +wal .* orphaned`)
				o.on("w2", "findings --format json", 0, "standby-orphaned")
				o.on("w2", "volume standby rm data", 1, "not confirmed")
				o.on("w2", "volume standby restore --to wal data", 2, "two volumes would have the name wal")
				o.on("w2", "volume standby restore --to ../x data", 2, "name")
				o.on("w2", "volume standby restore --to other=x data", 2, "has no volume")
				o.on("w2", "volume standby restore ../data", 1, "has no standby")
				o.on("w2", "volume standby restore wal", 0, "data\nwal\n")
				o.expectContent("w2", "first")
				time.Sleep(time.Minute)
				if out := o.on("w2", "volume standby ls", 0, "") + o.on("w2", "findings --format json", 0, ""); regexp.MustCompile("orphaned").MatchString(out) {
					o.T().Errorf("the standbys remain: %s", out)
				}
			})
		})
	}
}

func TestNewStandbyDoesNotOverwriteThatOfAnotherCluster(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.loseOthers()
		o.on("i1", "swarm init", 0, "")
		token := regexp.MustCompile(`\S+`).FindString(o.on("i1", "swarm join-token -q worker", 0, ""))
		o.on("i1", "service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w redis", 0, "")
		o.put("i1", "unrelated")
		o.on("w2", "swarm join --token "+token+" "+o.Nodes["i1"].ControlAddr(), 0, "")
		o.on("i1", "volume update --standby w2 data", 0, "")
		time.Sleep(time.Minute)
		o.on("w2", "volume standby ls", 0, `data +data .* managed\ndata@\w+ +data .* orphaned`)
		o.on("w2", "volume standby rm -f data", 1, "the cluster manages this standby")
		o.on("w2", "volume standby restore data", 1, "muster volume failover data")

		o.on("i1", "volume update --standby off data", 0, "")
		time.Sleep(time.Minute)
		id := regexp.MustCompile(`data@\w+`).FindString(o.on("w2", "volume standby ls -q", 0, `^data@\w+\nwal@\w+\n$`))
		o.on("w2", "volume standby restore "+id, 0, "data\nwal\n")
		o.expectContent("w2", "first")
	})
}

func TestStandbyIsUsableWhileTheManagerIsDown(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.PowerOff(o.Nodes["w1"])
		o.PowerOff(o.Nodes["m1"])
		time.Sleep(time.Minute)
		o.on("w2", "volume standby rm -f wal", 0, "^wal\n")
		o.on("w2", "volume standby restore --to saved data", 0, "saved\n")
		if rows, err := os.ReadFile(o.file("w2", "saved")); string(rows) != "first" {
			o.T().Errorf("the volume has %q, %v", rows, err)
		}
		o.Restart(o.Nodes["m1"])
		o.Restart(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.awaitRound()
		o.failOver("w2", "first")
	})
}

func TestClusterStillManagesItsStandbyAfterAnUpgrade(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.editRounds("w2", asRelease040)
		o.awaitRound()
		o.on("w2", "volume standby ls -q", 0, "^data\nwal\n$")
		o.do("volume update --standby off data")
		o.awaitCleanup("w2")
	})
}

func TestPendingRemovalSparesTheVolumeOfAJoiningHost(t *testing.T) {
	withData(t, 1, func(v volumeOperator) {
		o := standbyOperator{v}
		o.on("i1", "swarm init", 0, "")
		o.on("i1", "service create -q --name db --mount source=data,target=/d redis", 0, "")
		o.write("i1", "data")
		o.on("i1", "swarm leave --force", 0, "")

		o.createDB()
		o.do("service rm db")
		time.Sleep(time.Minute)
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.do("volume rm data")
		o.join("i1")
		o.Restart(o.Nodes["w1"])
		time.Sleep(time.Minute)
		if !o.hasRows("i1", "data") || o.hasRows("w1", "data") {
			o.T().Errorf("the joined host has its volume: %t; w1 has the removed one: %t", o.hasRows("i1", "data"), o.hasRows("w1", "data"))
		}
	})
}

func TestFullComparisonsAreAnnounced(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		const warning = "on node w1, each backup and standby round reads the entire volume"
		o.Nodes["w1"].ComparesVolumes.Store(true)
		o.StopGracefully(o.Nodes["w1"])
		o.Restart(o.Nodes["w1"])
		o.AwaitSessions(time.Minute, "w1")
		o.createDB()
		o.expect("volume update --standby w2 data", 0, warning)
		o.expect("service create -d --name new --mount source=new,target=/d,volume-label=muster.standby=w2 redis", 0, warning)
		o.expect("swarm backup schedule set -R key.pub --volumes "+filepath.Join(o.WorkDir, "a"), 0, warning)
	})
}
