package data

import (
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

const restoreLost, nothingLost = "backup restore --lost -y data", "No volume of data is lost"

// inBackground starts a command on m1, and returns a function that waits for its success.
func (o *restoreOperator) inBackground(line string) (await func()) {
	done := make(chan cluster.Output, 1)
	go func() { done <- o.Nodes["m1"].Muster(o.T().Context(), strings.Fields(line)...) }()
	return func() {
		o.T().Helper()
		if r := <-done; r.Status != 0 {
			o.T().Errorf("%s: %+v", line, r)
		}
	}
}

func TestLostOnlyRestoreCanBeRepeated(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "newer", "data", "wal")
		o.muster(restoreLost, 0, nothingLost)
		o.expectDB("w1", "newer")
		o.muster("backup restore --lost -y typo", 1, "no volume")
		o.muster("backup restore --lost s3://acme/prod", 2, "--lost is only")

		o.Repositories.Delay(10 * time.Second)
		o.PowerOff(o.Nodes["w1"])
		first, second := o.inBackground(restoreLost), o.inBackground(restoreLost)
		o.awaitPhase("data", volume.RestoreDownloading)
		o.muster(restoreLost, 0, "already being recovered")
		first()
		second()
		o.expectDB("w2", "saved")
		o.fill("w2", "newest", "data", "wal")
		o.muster(restoreLost, 0, nothingLost)
		o.expectDB("w2", "newest")
	})
}

func TestLostOnlyRestoreYieldsToTheReturningNode(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.fill("w1", "newer", "data", "wal")
		o.Repositories.Delay(time.Minute)
		o.PowerOff(o.Nodes["w1"])
		await := o.inBackground(restoreLost)
		o.awaitPhase("data", volume.RestoreDownloading)
		o.Restart(o.Nodes["w1"])
		await()
		time.Sleep(5 * time.Minute)
		o.expectDB("w1", "newer")

		ctx, conn := o.T().Context(), o.On(o.Nodes["m1"])
		_, errRestore := controlpb.NewRestoreServiceClient(conn).StartRestore(ctx, &controlpb.StartRestoreRequest{Name: "data", Force: true, IfLost: true})
		_, errFailover := controlpb.NewFailoverServiceClient(conn).StartFailover(ctx, &controlpb.StartFailoverRequest{Names: []string{"data", "wal"}, IfLost: true})
		for _, err := range []error{errRestore, errFailover} {
			if err == nil || !strings.Contains(err.Error(), "is not lost") {
				o.T().Errorf("a late request: %v", err)
			}
		}
	})
}

func TestLostOnlyRestoreRacesWithAnAutomaticFailover(t *testing.T) {
	for _, delay := range []time.Duration{0, 9 * time.Second, 12 * time.Second, time.Minute} {
		t.Run(delay.String(), func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				o.arm("")
				o.expect("volume snapshot create data", 0, "")
				o.put("w1", "second")
				o.awaitRound()
				cluster.SetDiskDelay(o.Nodes["w2"], 2*time.Second)
				o.PowerOff(o.Nodes["w1"])
				time.Sleep(delay)
				o.expect(restoreLost, 0, "")
				o.expectContent("w2", "second")
				o.put("w2", "third")
				o.expect(restoreLost, 0, nothingLost)
				o.expectContent("w2", "third")
			})
		})
	}
}

func TestLostVolumeWithoutACopyDoesNotHoldUpItsStack(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		o.do("volume update --standby w2 --standby-interval 10s shop_files")
		time.Sleep(30 * time.Second)
		o.muster("backup restore --lost shop", 0, "No volume of shop is lost")
		o.PowerOff(o.Nodes["w1"])
		o.muster("backup restore --lost -y shop", 1, "cannot restore shop_data: there is no standby")
		o.expectContent("w2", "saved", "shop_files")
	})
}
