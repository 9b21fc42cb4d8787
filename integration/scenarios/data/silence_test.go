package data

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/proto/format"
	whypb "github.com/muster/muster/proto/why/v1"
)

func TestWindowCoversAStandby(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		o.PowerOff(o.Nodes["w2"])
		time.Sleep(6 * time.Minute)
		o.expect("findings --strict", 6, "standby-stale")
		o.do("findings silence all w2 --reason disk")
		o.expect("findings --strict", 0, "standby-stale")
		o.Restart(o.Nodes["w2"])
	})
}

func TestSilenceNeedsAFinalizedUpgrade(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.StopGracefully(o.Nodes["m1"])
		cluster.FoundedWithFormat(o.Nodes["m1"], format.Fifth)
		o.Restart(o.Nodes["m1"])
		o.AwaitSessions(time.Minute, "w1", "w2")
		o.RunWithInput("m1", "", "findings silence all w1 --reason disk", 1, "needs state format 6")
		o.do("swarm upgrade --finalize", "findings silence all w1 --reason disk")
	})
}

func TestWorkerAppliesTheSilenceOfItsVolume(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		w1 := o.Nodes["w1"]
		o.do("service create -q --name writer --constraint node.hostname==w1 --mount src=data,dst=/data nginx")
		w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_VOLUME_LEASE_EXPIRED, Key: "volume data", Text: "fenced"})
		time.Sleep(30 * time.Second)
		o.Run(w1, "node why self", 6, "fenced")
		o.do("findings silence all volume/data --reason known")
		o.Run(w1, "node doctor", 0, "silenced")
		o.Run(w1, "node why self", 0, "is silenced")
		w1.Fault.Store(nil)
	})
}
