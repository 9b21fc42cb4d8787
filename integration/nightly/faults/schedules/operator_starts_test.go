package schedules

import (
	"errors"
	"time"

	"github.com/muster/muster/worker/executor/executortest"
)

var startActions = []action{
	{"break the starts of a service on one node", 1, canSplitData, (*operator).breakStarts},
}

// breakStarts creates a global service that one worker cannot start. The findings must name that worker.
func (o *operator) breakStarts() {
	h := pick(o.rand, o.workers.where((*host).takesTasks))
	h.Runtime.Script("agent", executortest.Behaviour{PrepareErr: errors.New("no such device")})
	o.must("service create -d --name agent --mode global --constraint node.role==worker agent")
	o.await(func() error { return o.expectFinding(h.Name, "tasks-failing") })
	o.must("service rm agent")
	h.Runtime.Script("agent", executortest.Behaviour{})
	time.Sleep(detectionTime)
}
