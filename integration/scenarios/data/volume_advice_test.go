package data

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func (o *restoreOperator) expectNone(out string, unwanted ...string) {
	o.T().Helper()
	for _, s := range unwanted {
		if strings.Contains(out, s) {
			o.T().Errorf("%q is in: %s", s, out)
		}
	}
}

// output runs a command, and returns both of its streams after matching them against a pattern.
func (o *restoreOperator) output(line string, status int, want string) string {
	o.T().Helper()
	r := o.Nodes[o.on].Muster(o.T().Context(), strings.Fields(line)...)
	if r.Status != status || !regexp.MustCompile("(?s)"+want).MatchString(r.Out+r.Err) {
		o.T().Fatalf("%s: %+v, want status %d and %q", line, r, status, want)
	}
	return r.Out + r.Err
}

func TestSeparateCopiesHaveNoNewest(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("service create -q --name web --mode global --mount source=each,target=/d nginx")
		o.fill("w1", "rows", "each")
		o.do("volume backups create each")
		out := o.output("volume backups restore --node w1 each", 1, "separate data on several nodes")
		o.expectNone(out, "newest available", "to use it")
		out = o.output("volume choose --empty each", 1, `backup \w+ of the copy on node w1, \d+B, from [^\n]*\n +muster backup restore --node w1 each \w+`)
		o.expectNone(out, "newest")
		if !strings.Contains(out, "of the copy on node w2, ") {
			o.T().Errorf("the backup of w2 is not in: %s", out)
		}
		o.fill("w1", "later", "each")
		o.muster(regexp.MustCompile(`backup restore --node w1 each \w+`).FindString(out)+" --yes", 0, "")
		o.expectContent("w1", "rows", "each")
	})
}

// TestTwoServersRestoreTheCluster follows "Two servers" in docs/guides/recovery.md.
func TestTwoServersRestoreTheCluster(t *testing.T) {
	for _, removes := range []bool{false, true} {
		t.Run(map[bool]string{false: "as in the guide", true: "after node rm"}[removes], func(t *testing.T) {
			t.Parallel()
			cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
				o := &restoreOperator{volumeOperator{scenario.Operator{Cluster: c}}, "m1"}
				scenario.WithBackupKey(c)
				o.do("node update --availability active m1", "node update --availability pause w1",
					"service create -q --name db --mount source=data,target=/d --mount source=wal,target=/w redis", "node update --availability active w1")
				o.fill("m1", "saved", "data", "wal")
				o.do("swarm backup schedule set --volumes -R key.pub "+filepath.Join(c.WorkDir, "bucket"), "volume update --standby w1 --standby-interval 10s data")
				o.awaitBackups("data", "wal")
				standbyOperator{o.volumeOperator}.awaitRound()
				o.do("swarm backup -R key.pub cluster.age")
				o.fill("m1", "newer", "data", "wal")
				standbyOperator{o.volumeOperator}.awaitRound()
				o.PowerOff(o.Nodes["m1"])

				o.on = "w1"
				o.muster("swarm leave --force", 0, "")
				out := o.output("swarm restore -i key cluster.age", 0, `unless the standby on this host is used.*volume data has a standby from \S+ on this host: .*--cancel data`)
				o.expectNone(out, "loses its standby")
				status, err := o.Nodes["w1"].Local().GetStatus(ctx, &nodepb.GetStatusRequest{})
				o.must(err)
				o.Nodes["w1"].ID = status.GetNodeId()
				if removes {
					time.Sleep(time.Minute)
					out = o.output("node rm --force m1", 0, `volume data \(service db\) is not restored yet: node w1 has a standby.*volume wal \(service db\) is not restored yet`)
					o.expectNone(out, "is now restored")
				}
				time.Sleep(10 * time.Second)
				o.muster("volume backups restore --cancel data", 0, "")
				o.muster("volume failover --yes data", 0, "")
				o.expectDB("w1", "newer")
			})
		})
	}
}

func TestEmptySourceOfAStandbyIsExplained(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.must(os.Remove(o.file("w1", "data")))
		time.Sleep(5 * time.Minute)
		o.expectFindings("is empty or gone", "!failed precondition")
	})
}

func TestUnprotectedDataNamesNoOptionThatIsSet(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		const hint = "schedule set --volumes"
		o.do("volume update --backup off wal")
		for _, line := range []string{"swarm backup schedule run", "swarm backup -R key.pub cluster.age"} {
			o.expectNone(o.output(line, 0, "its backups are off"), hint)
		}
		o.output("swarm backup schedule set --volumes=false -R key.pub "+filepath.Join(o.WorkDir, "bucket"), 0, hint)
	})
}
