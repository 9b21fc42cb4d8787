package task

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// maxEventMessage is Kubernetes' limit, in bytes.
const maxEventMessage = 1024

// probeEvents are the kinds of events of a check whose failure stops the container.
type probeEvents struct{ failed, kill clusterpb.ContainerEvent_Kind }

//nolint:gochecknoglobals // never modified
var (
	livenessProbe = probeEvents{kubepod.LivenessFailed, clusterpb.ContainerEvent_KIND_LIVENESS_KILL}
	startupProbe  = probeEvents{kubepod.StartupFailed, clusterpb.ContainerEvent_KIND_STARTUP_KILL}
)

// countEvent records a failure of container i, if the task is a Kubernetes pod. The next report includes it.
func (c *Controller) countEvent(kind clusterpb.ContainerEvent_Kind, i int, message string) {
	if !pod.IsKubernetes(c.initial) {
		return
	}
	now := timestamppb.Now()
	c.amend(func(s *clusterpb.TaskStatus) {
		e := kubepod.Event(s, kind, i)
		if e == nil {
			e = &clusterpb.ContainerEvent{Kind: kind, Container: uint32(i), FirstAt: now}
			s.Events = append(s.Events, e)
		}
		e.Count++
		e.LastAt = now
		e.Message = text.Clean(message, maxEventMessage)
		e.Resolved = false
	})
}

// countProbe records the outcome of a check if it is a failure. Failures in the start period are left out, because the
// node then runs the check more often than its interval.
func (c *Controller) countProbe(kind clusterpb.ContainerEvent_Kind, i int, h *clusterpb.HealthStatus) {
	if h.GetFailingStreak() > 0 {
		c.countEvent(kind, i, lastOutput(h))
	}
}

// resolvePullEvent records that container i has its image, if an earlier pull failed.
func (c *Controller) resolvePullEvent(i int) {
	if kubepod.FailsToPull(c.Snapshot().Status, i) {
		c.amend(func(s *clusterpb.TaskStatus) { kubepod.Event(s, kubepod.PullFailed, i).Resolved = true })
	}
}
