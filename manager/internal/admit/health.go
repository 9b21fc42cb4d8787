package admit

import (
	"cmp"
	"fmt"

	"github.com/muster/muster/internal/api/warning"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// healthWarnings returns the monitorWarnings of each container.
func healthWarnings(_ Result, svc Service) (all []Objection) {
	s := svc.New.GetSpec()
	for _, c := range s.GetTask().GetContainers() {
		for _, o := range monitorWarnings(s, c.GetHealth()) {
			if c.GetRole() == pod.Sidecar {
				o.Text = append(warning.Textf("%s: ", pod.Describe(c)), o.Text...)
			}
			all = append(all, o)
		}
	}
	return all
}

// monitorWarnings warns if the spec sets a monitor period that is too short for the health check to mark a task
// unhealthy. The image's own health check is not available here, so only the spec's health check counts. The function
// ignores the health check's start period, because a task counts as running only once it is healthy. The default
// monitor period gets no warning, because a rollout waits for the first successful check before that period starts.
func monitorWarnings(s *clusterpb.ServiceSpec, h *clusterpb.HealthCheck) (all []Objection) {
	if !spec.Checks(h) {
		return nil
	}
	interval := cmp.Or(h.GetInterval().AsDuration(), spec.DefaultHealthInterval)
	retries := cmp.Or(h.GetRetries(), spec.DefaultHealthRetries)
	needs := spec.Times(interval, retries)
	for _, c := range []struct {
		rollout string
		field   warning.Field
		cfg     *clusterpb.UpdateConfig
	}{{"update", warning.UpdateMonitor, s.GetUpdate()}, {"rollback", warning.RollbackMonitor, s.GetRollback()}} {
		if watched := spec.Monitor(c.cfg); c.cfg.GetMonitor() != nil && watched < needs {
			text := warning.Textf("the %s monitor period of %s is shorter than the %s that the health check needs to mark a task unhealthy ", c.rollout, watched, needs)
			text = text.With(fmt.Sprintf("({} %s, {} %d): ", interval, retries), warning.HealthInterval, warning.HealthRetries)
			all = append(all, Objection{Field: c.field, Text: text.With("later failures are not detected ({})", c.field)})
		}
	}
	return all
}
