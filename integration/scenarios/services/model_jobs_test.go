package services

import (
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor/executortest"
)

// jobModel is the part of TestSeededModel's model that covers job runs, paused services and dependencies.
type jobModel struct{ *model }

// tickPeriod is the scheduled job's period, far longer than an election.
const tickPeriod = 20 * time.Second

// schedule creates a scheduled job that runs throughout the test. Services may depend on it.
func (m jobModel) schedule() {
	m.Script("tick", executortest.Behaviour{ExitAfter: 2 * time.Second})
	m.CreateService("tick", 0, withSchedule(fmt.Sprint("@every ", tickPeriod)), func(s *clusterpb.ServiceSpec) {
		s.Job.Overlap = clusterpb.JobPolicy_OVERLAP_REPLACE // so that every scheduled time gets a run
	})
}

func (m jobModel) run() string {
	name := m.name()
	_, err := scenario.Services(m.Control()).RunService(m.ctx, &controlpb.RunServiceRequest{Service: name})
	var ok bool
	switch w, exists := m.services[name]; {
	case !exists:
		ok = errdefs.IsNotFound(err)
	case !w.job:
		ok = errdefs.IsInvalidArgument(err)
	default: // the call may be rejected, because another run may be in progress
		ok = errdefs.IsFailedPrecondition(err) || err == nil && !w.paused
	}
	if !ok {
		m.t.Errorf("run %s (model: %+v): unexpected result %v", name, m.services[name], err)
	}
	return "run " + name
}

func (m jobModel) pause() string { return m.togglePause(m.name()) }

// togglePause pauses a service to zero, or resumes it if it is paused.
func (m jobModel) togglePause(name string) string {
	desc, action := "pause "+name, controlpb.ControlRolloutRequest_ACTION_PAUSE_TO_ZERO
	if m.services[name].paused {
		desc, action = "resume "+name, controlpb.ControlRolloutRequest_ACTION_RESUME
		m.Eventually("no task of paused "+name+" to be wanted", func() bool { return !slices.ContainsFunc(m.Tasks(name), lifecycle.Wanted) })
	}
	_, err := scenario.Services(m.Control()).ControlRollout(m.ctx, &controlpb.ControlRolloutRequest{Service: name, Action: action})
	m.changed(desc, name, err, func(w *want) { w.paused = !w.paused })
	return desc
}

// depend makes a service depend on the completion of the scheduled job. The dependency is met only between the job's
// runs.
func (m jobModel) depend() string {
	name := m.name()
	if _, exists := m.services[name]; !exists {
		return ""
	}
	m.UpdateService(name, func(s *clusterpb.ServiceSpec) {
		s.DependsOn = []*clusterpb.Dependency{{Service: "tick", Condition: dependency.Completed}}
	})
	return "let " + name + " depend on tick"
}

// end resumes paused services and ends the schedule. It checks that each scheduled time had one run. A scheduled time
// may be skipped only if it had already passed when the previous run started.
func (m jobModel) end() {
	m.t.Helper()
	for name, w := range m.services {
		if w.paused {
			m.togglePause(name)
		}
	}
	m.Eventually("a scheduled run", func() bool { return job.Current(m.Service("tick").GetJob()) != nil })
	m.UpdateService("tick", func(s *clusterpb.ServiceSpec) { s.Job.Schedule = "" })
	m.services["tick"] = want{replicas: 1, image: "tick", job: true}
	all := m.Service("tick").GetJob().GetRuns()
	for i, r := range all[1:] {
		if due := all[i].GetStartedAt().AsTime().Truncate(tickPeriod).Add(tickPeriod); !r.GetScheduledAt().AsTime().Equal(due) {
			m.t.Errorf("run %v follows %v, want it scheduled for %v", r, all[i], due)
		}
	}
}
