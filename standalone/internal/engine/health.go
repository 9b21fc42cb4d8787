package engine

import (
	"context"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/health"
)

// healthLogLength is the number of results that a container keeps, across its runs.
const healthLogLength = 5

// healthCheck returns a container's health check, or nil.
func (c *container) healthCheck() *clusterpb.HealthCheck {
	return containerd.HealthCheck(pod.Main(c.get().GetSpec().GetTask()), c.image)
}

// initialHealth returns the health of a newly started process, or nil if the container has no check.
func (c *container) initialHealth(s *standalonepb.Container) *clusterpb.HealthStatus {
	if c.healthCheck() == nil {
		return nil
	}
	return &clusterpb.HealthStatus{State: clusterpb.HealthStatus_STATE_STARTING, Log: s.GetStatus().GetHealth().GetLog()}
}

// startChecks runs the health check of a running container until stopChecks is called. The caller holds c.busy.
func (c *container) startChecks(ctx context.Context) {
	s, check := c.get(), c.healthCheck()
	if check == nil || s.GetState() != running {
		return
	}
	checker := health.Checker{TaskID: c.id, Check: check, Exec: c.e.cfg.Runtime.Exec, Freezes: c.e.cfg.Runtime}
	for _, e := range s.GetNetwork().GetEndpoints() {
		checker.Addresses = append(checker.Addresses, addresses(e)...)
	}
	if s.GetSpec().GetNetworkMode() == hostNetwork {
		checker.Addresses = []string{"127.0.0.1"}
	}
	tracker := health.NewTracker(check, s.GetStatus().GetStartedAt().AsTime())
	if s.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_HEALTHY {
		tracker.Resume()
	}
	c.stopChecks = c.e.workers.start(ctx, func(ctx context.Context) {
		// Run returns when the container becomes unhealthy. Call it again, because the container keeps running and may
		// recover.
		for ctx.Err() == nil {
			checker.Run(ctx, tracker, func(t *health.Tracker) { c.recordHealth(ctx, t.Status()) })
		}
	})
}

// recordHealth adds the last result of a tracker to a container. Only a change of the health state is saved.
func (c *container) recordHealth(ctx context.Context, now *clusterpb.HealthStatus) {
	unlock, err := c.lock(ctx, c.busy)
	if err != nil {
		return
	}
	defer unlock()
	s := c.edit()
	before := s.GetStatus().GetHealth()
	if now.GetState() == clusterpb.HealthStatus_STATE_STARTING {
		// A new tracker reports STARTING until it has a result. Keep the previous state until then.
		now.State = before.GetState()
	}
	c.wasHealthy.CompareAndSwap(false, now.GetState() == clusterpb.HealthStatus_STATE_HEALTHY)
	log := append(before.GetLog(), now.GetLog()[len(now.GetLog())-1])
	now.Log = log[max(0, len(log)-healthLogLength):]
	s.Status.Health, s.FailingStreak, s.HealthLog = now, now.GetFailingStreak(), nil
	for _, r := range now.GetLog() {
		s.HealthLog = append(s.HealthLog, &standalonepb.HealthResult{
			StartedAt: r.GetStart(), FinishedAt: r.GetEnd(), ExitCode: r.GetExitCode(), Output: r.GetOutput(),
		})
	}
	c.publish(version{state: s})
	if now.GetState() != before.GetState() {
		c.emit("health_status: "+strings.ToLower(strings.TrimPrefix(now.GetState().String(), "STATE_")), nil)
		c.record(ctx, s)
	}
}
