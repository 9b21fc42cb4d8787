package task

import (
	"time"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// gracePeriod returns the time that container i has to stop. As in Kubernetes, even a forced deletion leaves the
// process a moment to handle the stop signal.
func gracePeriod(t *clusterpb.Task, i int) time.Duration {
	if requested := t.GetStopGrace(); requested != nil {
		return max(requested.AsDuration(), spec.GraceAfterHook)
	}
	return spec.StopGracePeriod(pod.At(t.GetSpec(), i))
}

// limitStop starts the deadline for a newly requested grace period. The deadline also ends waits that began earlier.
func (c *Controller) limitStop(old, t *clusterpb.Task) {
	if t.GetStopGrace() != nil && !proto.Equal(old.GetStopGrace(), t.GetStopGrace()) {
		time.AfterFunc(gracePeriod(t, 0), c.setOverdue)
	}
}
