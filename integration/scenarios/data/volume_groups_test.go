package data

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/raftstore/state"
)

// containerWith returns a standalone container that writes to volumes.
func containerWith(names ...string) *clusterpb.Task {
	c := new(clusterpb.ContainerSpec)
	for _, name := range names {
		c.Mounts = append(c.Mounts, &clusterpb.Mount{Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}}}})
	}
	return &clusterpb.Task{Id: id.NewStandalone(), Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}}}
}

// createIdleVolumes leaves the volumes data, wal and cache on w1, without a writer.
func (o volumeOperator) createIdleVolumes() {
	o.T().Helper()
	o.do("service create -q --name db --constraint node.hostname==w1 --mount source=data,target=/d --mount source=wal,target=/w --mount source=cache,target=/c redis")
	o.awaitRunningOn("db", "w1")
	o.do("service rm db")
	time.Sleep(time.Minute)
}

// runContainer records a standalone container on w1, and waits for the node's report.
func (o volumeOperator) runContainer(volumes ...string) {
	cluster.RecordContainer(o.Nodes["w1"], containerWith(volumes...))
	time.Sleep(5 * time.Second)
}

func TestContainerGroupsAreReportedAfterAnUpgrade(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Fourth)
		o.Restart(o.Nodes["m1"])
		o.AwaitSessions(time.Minute, "w1", "w2")
		o.createIdleVolumes()
		o.runContainer("data", "wal")
		expect := func(want ...string) {
			o.T().Helper()
			if got := state.VolumeGroups(o.State(), state.SoleVolumeHolder(o.State(), "data"))["data"]; !slices.Equal(got, want) {
				o.T().Errorf("the group of data is %v, want %v", got, want)
			}
		}
		expect("data")
		o.do("swarm upgrade --finalize")
		time.Sleep(5 * time.Second)
		expect("data", "wal")
	})
}

func TestContainerWithOneVolumeCausesNoReport(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.createIdleVolumes()
		before := o.State().Index
		if o.runContainer("data"); o.State().Index != before {
			o.T().Errorf("the container caused %d writes", o.State().Index-before)
		}
	})
}

func TestInheritedRetentionKeepsSeparateBackups(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.schedule("--keep 1", "a")
		o.createIdleVolumes()
		o.backUp("wal", 2)
		o.runContainer("data", "wal")
		o.do("volume update --backup daily data", "volume backups apply-retention data")
		o.backUp("data", 2)
		o.expectBackups("data", "w1:current w1:current") // one scheduled and one manual
		o.expectBackups("wal", "w1:current w1:current w1:current w1:current")
	})
}

func TestContainerWithVolumesOfTwoScopes(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		ctx := o.T().Context()
		o.schedule("", "a")
		o.createIdleVolumes()
		o.do("volume update --label-add com.docker.stack.namespace=a data")
		o.runContainer("data", "cache")
		o.expect("volume snapshot create data", 0, "captured cache, data")
		ci := scenario.ConnectUser(ctx, o.Cluster, "ci-a", "deployer,stack=a")
		defer ci.Close()
		ci.Expect(ctx, `GetVolume name:"data"`, scenario.Succeeds, "!cache")
		ci.Expect(ctx, "ListVolumes", scenario.Succeeds, "!cache")
		ci.Expect(ctx, `CreateVolumeSnapshot volumes:"data"`, scenario.Succeeds, "!cache")
		ci.Expect(ctx, `CreateVolumeBackup name:"data"`, "a volume that you may not use: permission denied", "!cache")
		o.do("volume update --backup off cache")
		ci.Expect(ctx, `CreateVolumeBackup name:"data"`, scenario.Succeeds, "!cache")
	})
}

func TestBackupIncludesTheOtherVolumesOfAContainer(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		o.schedule("--keep 2", "a")
		o.createIdleVolumes()
		o.runContainer("data", "wal", "cache")
		o.do("volume update --backup off cache", "volume update --backup daily data")
		o.backUp("data", 3)
		o.expectBackups("data", "w1:current w1:current w1:current") // one scheduled and two manual
		o.expectBackups("wal", "w1:current w1:current w1:current")
		o.expectBackups("cache", "")
		for _, b := range o.Repositories.Backups("/data") {
			if !slices.Equal(b.GetGroup(), []string{"data", "wal"}) {
				o.T().Errorf("data was captured with %v", b.GetGroup())
			}
		}
		if out := o.expect("swarm backup schedule show", 0, "Unprotected: .*volume cache"); strings.Contains(out, "volume wal") {
			o.T().Errorf("wal counts as unprotected: %s", out)
		}
	})
}

// TestStrayCopyPassesOnNoSettings runs a container on another node than the one that has the data of the volume wal.
func TestStrayCopyPassesOnNoSettings(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fillInContainer("w2", nil, "box", "box-wal", "wal")
		cluster.RecordContainer(o.Nodes["w2"], containerWith("box", "box-wal", "wal"))
		time.Sleep(5 * time.Second)
		if got := state.VolumeGroups(o.State(), state.SoleVolumeHolder(o.State(), "box"))["box"]; !slices.Equal(got, []string{"box", "box-wal"}) {
			o.T().Errorf("the group of box is %v", got)
		}
	})
}

func TestDeployWarnsOfAStandbyThatMayBeTorn(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		const file = `{services: {db: {image: redis, volumes: ["data:/d"], labels: {muster.snapshot.freeze: "false"}}}, volumes: {data: {labels: {%s}}}}`
		const deploy, warning = "stack deploy -d -c - ", "its standby may be torn"
		if out := o.RunWithInput("m1", fmt.Sprintf(file, ""), deploy+"old", 0, ""); strings.Contains(out, warning) {
			o.T().Errorf("a volume without a standby got a warning: %s", out)
		}
		for _, stack := range []string{"old", "new"} {
			o.RunWithInput("m1", fmt.Sprintf(file, "muster.standby: w2"), deploy+stack, 0, warning)
		}
	})
}

// expectTorn checks whether the output of each command reports a torn copy.
func (o volumeOperator) expectTorn(want bool, lines ...string) {
	o.T().Helper()
	for _, line := range lines {
		if r := o.Leader().Muster(o.T().Context(), strings.Fields(line)...); strings.Contains(r.Out+r.Err, "may be torn") != want {
			o.T().Errorf("%s: torn is %t: %+v", line, !want, r)
		}
	}
}

var standbyViews = []string{"findings --format json", "volume ls --protection", "volume inspect --pretty data", "volume failover data"}

func TestStandbyOfAServiceThatIsNotFrozen(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.expectTorn(false, standbyViews...)
		o.expectTorn(true, "service update -d --container-label-add muster.snapshot.freeze=false --container-label-add muster.snapshot.pre=sync db",
			"volume update --standby-interval 20s data",
			"service create -d --name new --container-label muster.snapshot.freeze=false --mount source=new,target=/d,volume-label=muster.standby=w2 redis")
		o.expectTorn(false, "service create -d --name reader --container-label muster.snapshot.freeze=false --mount source=data,target=/d,readonly redis")
		o.do("service rm new reader")
		time.Sleep(time.Minute)
		o.expectTorn(true, standbyViews...)
		o.expectTorn(false, "service update -d --container-label-rm muster.snapshot.freeze db")
		time.Sleep(time.Minute)
		o.expectTorn(false, standbyViews...)
	})
}

// noFreezer lets all writers keep running, as a label of their image can.
type noFreezer struct{}

func (noFreezer) Freeze(ctx context.Context, _ []string, _ time.Duration, _, capture func(context.Context) error) (time.Duration, error) {
	return 0, capture(ctx)
}

func (noFreezer) Consistency(context.Context, []string) (clusterpb.Consistency, error) {
	return snapshothook.Unprepared, nil
}

func TestCapturesRecordThatWritersWereNotFrozen(t *testing.T) {
	withBackups(t, 1, func(o backupOperator) {
		cluster.SetFreezer(o.Nodes["w1"], noFreezer{})
		o.createDB()
		o.schedule("--volumes", "a")
		time.Sleep(time.Minute)
		o.expectTorn(true, "findings --format json", "volume ls --protection", "volume snapshot create data", "volume backups restore --to copy data")
		o.do("volume update --backup off data")
		time.Sleep(time.Minute)
		o.expectTorn(false, "findings --format json", "volume ls --protection")
		o.do("volume update --standby w2 data")
		time.Sleep(time.Minute)
		o.expectTorn(true, standbyViews...)
	})
}
