package data

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor/executortest"
)

// withHeldSnapshot runs f after a failed image update of the service db of the stack s, whose volume data is on w1.
func withHeldSnapshot(t *testing.T, f func(s scenario.ImageScene, snapshot string)) {
	t.Helper()
	t.Parallel()
	const file = `{volumes: {data: {name: data}}, services: {db: {image: "app:1", volumes: ["data:/d"],
		deploy: {placement: {constraints: [node.hostname==w1]}}, x-muster: {image_updates: {mode: notify}}}}}`
	scenario.WithImageScene(t, cluster.Config{Managers: 1, Workers: 1}, func(s scenario.ImageScene) {
		s.Run(file, "stack deploy -c - s", 0, "")
		s.Script(s.Registry.Push("app:1", "bad"), executortest.Behaviour{StartErr: errors.New("broken")})
		s.Run("", "service update-image -q s_db", command.ExitRolledBack, "")
		f(s, s.ExpectSnapshots("true")[0])
	})
}

func TestHeldSnapshotNeedsForce(t *testing.T) {
	withHeldSnapshot(t, func(s scenario.ImageScene, snapshot string) {
		s.Run("", "volume snapshot rm data "+snapshot, 1, "volume snapshot rm --force --node w1 data "+snapshot)
		s.Run("", "volume move --discard-snapshots --to m1 data", 1, snapshot)
		s.Run("", "volume rm data", 1, "in use")
		s.Run("", "stack rm --force s", 2, "--volumes")
		s.Run("", "stack rm --volumes s", 1, snapshot+`", or add --force`)
		s.Service("s_db")
		s.ExpectSnapshots("true")

		s.Run("", "volume snapshot rm --force --node w1 data "+snapshot, 0, "")
		s.Run("", "stack rm --volumes s", 0, "is removed")
	})
}

func TestStackWithAHeldSnapshotIsRemovedByForce(t *testing.T) {
	withHeldSnapshot(t, func(s scenario.ImageScene, _ string) {
		s.Run("", "stack rm --volumes --force s", 0, "is removed")
		s.Run("", "volume inspect data", 1, "no volume")
	})
}

func TestSnapshotOfARemovedServiceStaysHeld(t *testing.T) {
	withHeldSnapshot(t, func(s scenario.ImageScene, snapshot string) {
		s.Run("", "stack rm s", 0, "")
		time.Sleep(time.Minute)
		s.Run("", "volume rm data", 1, snapshot+`", or add --force`)
		s.Run("", "volume prune --all --force", 0, "skipped volume data")
		s.Run("", "system prune --all --volumes --force", 0, "")
		s.ExpectSnapshots("true")

		s.PowerOff(s.Nodes["w1"])
		s.Run("", "volume rm data", 1, "node w1 does not respond, and may have the held snapshot "+snapshot)
		s.Run("", "volume rm --force data", 0, "data")
	})
}

func TestEngineAPIDeletesAHeldSnapshotOnlyByForce(t *testing.T) {
	withHeldSnapshot(t, func(s scenario.ImageScene, _ string) {
		s.Run("", "stack rm s", 0, "")
		time.Sleep(time.Minute)
		for _, tt := range []struct {
			query string
			want  int
		}{{"", http.StatusConflict}, {"?force=1", http.StatusNoContent}} {
			s.ExpectSnapshots("true")
			request, _ := http.NewRequestWithContext(s.Ctx, http.MethodDelete, "http://docker/volumes/data"+tt.query, nil)
			r, err := scenario.EngineClient(s.Ctx, s.Leader()).Do(request)
			if err != nil {
				s.T().Fatal(err)
			}
			if r.Body.Close(); r.StatusCode != tt.want {
				s.T().Errorf("query %q: status %d, want %d", tt.query, r.StatusCode, tt.want)
			}
		}
		s.Run("", "volume inspect data", 1, "no volume")
	})
}

func TestClaimWithAHeldSnapshotIsNotDeleted(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		socket := scenario.DialSocket(s.Cluster, s.Leader())
		defer socket.Close()
		const claim = `{resource:"persistentvolumeclaims" name:"db"} `
		socket.Expect(s.Ctx, scenario.KubeWrite("shop", "put"+claim+
			`objects{volumes{spec{name:"shop_db" labels{key:"muster.kube.owner" value:"persistentvolumeclaims/db"}}}}`), scenario.Succeeds)
		s.Run("", "service create -q --name db --mount src=shop_db,dst=/data --image-updates notify app:1", 0, "")
		s.Update("bad", true)
		s.Run("", "service rm db", 0, "")
		remove := scenario.KubeWrite("shop", "delete"+claim+`remove{kind:KIND_VOLUME name:"shop_db"}`)
		socket.Expect(s.Ctx, remove, "volume snapshot rm --force --node m1 shop_db image-update")

		s.Run("", "volume snapshot rm -f shop_db "+s.Run("", "volume snapshot ls -q shop_db", 0, ""), 0, "")
		socket.Expect(s.Ctx, remove, scenario.Succeeds)
	})
}

// TestSupersededCopyKeepsEarlierFailovers fails over three times, so that w1's copy has the snapshot of an older copy.
func TestSupersededCopyKeepsEarlierFailovers(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.put("w1", "rows")
		for _, target := range []string{"w2", "w1", "w2"} {
			o.do("volume update --standby " + target + " data")
			o.awaitRound()
			o.failOver(target, "rows")
		}
		for _, node := range []string{"w1", o.Nodes["w1"].ID} {
			out := o.expect("volume rm --node "+node+" data", 1, "snapshot superseded-\\w+ on node w1 is held.*or add --force")
			if strings.Contains(out, "restore --node w1") || strings.Contains(out, "choose --node w1") {
				o.T().Errorf("the output offers what the command deletes:\n%s", out)
			}
		}
		o.expect("volume snapshot ls --node w1 data", 0, "superseded-.*true")
		o.do("volume rm --force --node w1 data wal")
		o.expectContent("w1", "")
	})
}

func TestHoldOutlivesTheState(t *testing.T) {
	t.Parallel()
	scenario.WithImageScene(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(s scenario.ImageScene) {
		const options = "--constraint node.hostname==w1 --mount src=data,dst=/data --image-updates notify"
		s.Run("", "service create -q --name db "+options+" app:1", 0, "")
		o := scenario.Operator{Cluster: s.Cluster}
		archive := o.Archive()
		s.Update("bad", true)
		s.Destroy(s.Nodes["m1"])
		o.Restore("i1", archive, "", "")
		time.Sleep(time.Minute)
		for _, version := range []string{"a", "b", "c", "d"} {
			s.Update(version, false)
		}
		time.Sleep(time.Minute)
		s.ExpectSnapshots("true false false false")
	})
}
