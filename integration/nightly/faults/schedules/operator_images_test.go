package schedules

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

const followedTag = "follower:1"

var imageActions = []action{
	{"let a service follow a pushed image", 1, canSplitData, (*operator).followImage},
}

// followImage applies new versions of a service's tag. Sometimes the first one is broken.
func (o *operator) followImage() {
	o.data.names++
	version, volume := o.rand.Int(), fmt.Sprint("followed", o.data.names)
	o.cluster.Registry.Push(followedTag, "first")
	if !o.must("service create -q --name follower --mount src=%s,dst=/d --image-updates apply --image-updates-schedule @manual %s", volume, followedTag) {
		return
	}
	remove := "volume rm"
	if version%2 == 0 {
		o.applyImage(fmt.Sprint(version))
	} else {
		o.outliveBrokenImage(volume, version)
		remove += " --force" // the rollback holds a snapshot
	}
	o.must("service rm follower")
	time.Sleep(detectionTime)
	o.must("%s %s", remove, volume)
}

func (o *operator) applyImage(version string) {
	pushed := o.cluster.Registry.Push(followedTag, version)
	o.must("service update-image -q follower")
	o.await(func() error {
		if got := pod.Pinned(o.cluster.Service("follower").GetImages(), followedTag); got != pushed {
			return violation(errNotDone, "follower runs %s, not %s", got, pushed)
		}
		return nil
	})
}

// outliveBrokenImage checks that three updates do not remove the snapshot from before a failed one.
func (o *operator) outliveBrokenImage(volume string, version int) {
	o.cluster.Script(o.cluster.Registry.Push(followedTag, fmt.Sprint(version)), executortest.Behaviour{StartErr: errors.New("broken")})
	if o.muster("service update-image -q follower").Status == 0 {
		o.report(violation(errUnreported, "the update of follower to a broken image has succeeded"))
	}
	list := func() string { return o.muster("volume snapshot ls -q %s", volume).Out }
	lastGood := list()
	for n := range 3 {
		o.applyImage(fmt.Sprint(version, n))
	}
	if left := list(); lastGood == "" || !strings.Contains(left, lastGood) {
		o.report(violation(errWrongData, "the snapshot %q from before the failed update is not among %q", lastGood, left))
	}
}
