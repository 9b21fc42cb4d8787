package data

import (
	"testing"
	"time"
)

func TestBindMountOfAServiceOptsOut(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		o.do("backup setup " + o.WorkDir)
		o.output("backup status --exit-code", 1, "not protected: bind mount /srv/up")
		o.do("service update -q --label-add muster.backup=off shop_web")
		o.output("backup status --exit-code", 0, "/srv/up")
	})
}

func TestShortMaximumAgeHasAWarning(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.expectNone(o.output("volume update --standby w2 --failover-after 2m data", 0, ""), "max-age")
		o.output("volume update --failover-max-age 90s data", 0, "blocks every automatic failover.*more than 3m0s")
		o.output("volume update --failover-max-age 150s data", 0, "blocks some automatic failovers")
		o.expectNone(o.output("volume update --failover-max-age 4m data", 0, ""), "max-age")
		const file = `
services: {db: {image: redis, volumes: ["data:/d"]}}
volumes: {data: {labels: {muster.standby: auto, muster.standby.failover-after: 2m, muster.standby.failover-max-age: 90s}}}
`
		o.RunWithInput("m1", file, "stack deploy -c - shop", 0, "blocks every automatic failover")
	})
}

func TestDetachedFailoverPrintsItsUndo(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("volume update --standby w2 data")
		standbyOperator{o.volumeOperator}.awaitRound()
		o.expectNone(o.output("volume failover --yes --detach data", 0, "muster volume choose --node w1 data wal"), "before-restore")
	})
}

func TestAdviceDoubtsTheWholeCapture(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, passed string) {
		o.PowerOff(o.Nodes["w1"])
		time.Sleep(time.Minute)
		o.output("findings --format json", 0, `wal \(backup, \S+ old, doubtful; backup, \S+ old, newest\)`)
		o.output("volume failover --yes wal", 1, "captured with a backup that failed its test.*restore data "+passed)
	})
}
