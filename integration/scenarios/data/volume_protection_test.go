package data

import (
	"path/filepath"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/worker/volumes"
)

func TestStandbySettingIsAuthorizedLikeAMove(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		ctx, a := o.T().Context(), scenario.StackLabel("a")
		ci, ops := scenario.ConnectUser(ctx, o.Cluster, "ci", "deployer,stack=a"), scenario.ConnectUser(ctx, o.Cluster, "ops", "operator,stack=a")
		defer ci.Close()
		defer ops.Close()
		const standby, denied = ` labels{key:"muster.standby" value:"w2"}`, "permission to move"
		mount := `task{containers{image:"redis" mounts{target:"/d" volume{volume{name:"a_{{.Task.Slot}}" ` + a + standby + `}}}}}`
		for _, write := range []string{
			`CreateVolume spec{name:"a_data" ` + a + standby + `}`,
			`UpdateVolume name:"a_data" add_labels{key:"muster.standby.interval" value:"1s"}`,
			`Apply stack:"a" objects{volumes{spec{name:"a_logs"` + standby + `}}}`,
			`CreateService spec{name:"a_db" ` + a + ` replicated{} ` + mount + `}`,
		} {
			ci.Expect(ctx, write, denied)
			ops.Expect(ctx, write, scenario.Succeeds)
		}
		ci.Expect(ctx, `UpdateVolume name:"a_data" remove_labels:"muster.standby"`, denied)
		ci.Expect(ctx, `UpdateVolume name:"a_data" add_labels{key:"muster.backup" value:"off"}`, scenario.Succeeds)
		ci.Expect(ctx, `UpdateService service:"a_db" spec{name:"a_db" `+a+` replicated{replicas:1} `+mount+`}`, scenario.Succeeds)
		o.do("volume create b_data")
		ops.Expect(ctx, `UpdateVolume name:"b_data" add_labels{key:"muster.standby" value:"w2"}`, "!"+scenario.Succeeds)
	})
}

func TestProtectionNeedsTheFourthFormat(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Third)
		o.Restart(o.Nodes["m1"])
		o.RunWithInput("m1", "", "volume create --standby w1 data", 1, "needs state format 4")
		o.RunWithInput("m1", "", "service create -d --mount source=data,target=/d,volume-label=muster.backup=daily redis", 1, "needs state format 4")
		o.do("volume create --backup off data")
	})
}

func TestClaimChangesOnlyItsOwnSettings(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		socket := scenario.DialSocket(o.Cluster, o.Leader())
		defer socket.Close()
		put := func(annotations, labels string) {
			socket.Expect(o.T().Context(), scenario.KubeWrite("shop", `put{resource:"persistentvolumeclaims" name:"db" content:'{"metadata":{"annotations":{`+annotations+`}}}'} `+
				`objects{volumes{policy{scope:SCOPE_SINGLE} spec{name:"shop_db" labels{key:"muster.kube.owner" value:"persistentvolumeclaims/db"} `+labels+`}}}`), scenario.Succeeds)
		}
		const show = "volume inspect -f {{.Protection.Standby}}/{{.Protection.MaxPause}} shop_db"
		put(`"muster.standby":"w2"`, `labels{key:"muster.standby" value:"w2"}`)
		o.do("volume update --max-pause 5s shop_db")
		o.RunWithInput("m1", "", show, 0, "^w2/5s")
		put("", "")
		o.RunWithInput("m1", "", show, 0, "^/5s")
	})
}

func TestSettingsOfStandaloneVolumes(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		create := func(node, name, standby string) {
			o.offline(node, func(s *volumes.Store) {
				local, v := volumes.Local{Store: s}, &clusterpb.VolumeSpec{Name: name, Labels: map[string]string{"muster.standby": standby}}
				if _, err := local.Ensure(o.T().Context(), v); errdefs.IsFailedPrecondition(err) != (standby != "off") {
					o.T().Fatalf("without a cluster: %v", err)
				}
				local.Resume(true)
				_, err := local.Ensure(o.T().Context(), v)
				o.must(err)
			})
		}
		create("w1", "logs", "w9")
		o.RunWithInput("m1", "", "findings", 0, "there is no node w9")

		o.T().Log("a node cannot make itself the standby by reporting another copy")
		create("w2", "logs", "w2")
		o.RunWithInput("m1", "", "volume inspect -f {{.Protection.Standby}} logs", 0, "^w9")
		create("w1", "data", "off")
		create("w2", "data", "w2")
		o.RunWithInput("m1", "", "volume inspect -f [{{.Protection.Standby}}]{{.Protection.Warnings}} data", 0, `^\[\].its copies have different values`)
	})
}

func TestBackupCountsKubernetesSecrets(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		socket, key := scenario.DialSocket(o.Cluster, o.Leader()), filepath.Join(o.T().TempDir(), "key")
		defer socket.Close()
		socket.Expect(o.T().Context(), scenario.KubeWrite("shop", `put{resource:"secrets" name:"a"} put{resource:"secrets" name:"b"} put{resource:"configmaps" name:"c"} `+
			`objects{files{spec{kind:FILE_KIND_SECRET name:"shop_env" OWNED} content:"x"}}`), scenario.Succeeds)
		o.do("swarm backup keygen "+key, "swarm backup -R "+key+".pub "+key+".age")
		o.RunWithInput("m1", "", "swarm backup inspect --pretty -i "+key+" "+key+".age", 0, `Secrets:\s+2\nConfigs:\s+1\n`)
	})
}
