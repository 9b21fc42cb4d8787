package schedules

import (
	"slices"
	"time"
)

var failoverActions = []action{
	{"fail over all volumes of a node", 40, func(o *operator) bool { return canFailOver(o) && o.db.node() != nil && !homeIsOnline(o) }, func(o *operator) {
		o.failOverBy("--node " + o.db.node().Name)
	}},
	{"move the volumes to their standby", 5, func(o *operator) bool {
		return homeIsOnline(o) && slices.Contains(o.moveTargets(), o.data.standby)
	}, func(o *operator) { o.moveTo(o.data.standby) }},
}

// expectSwap checks that a move to the standby's node has made its source the standby. It then updates the setting, so
// that later actions need not distinguish the setting from the standby's node.
func (o *operator) expectSwap(source *host, start time.Time) {
	if o.data.standby != o.db.node() {
		return
	}
	o.data.standby = source
	o.awaitRound(start)
	o.must("volume update --standby %s data", source.Name)
}
