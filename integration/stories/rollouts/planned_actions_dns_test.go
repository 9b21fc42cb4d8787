package rollouts

import (
	"slices"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestPlannedActionsDropNoRequestsByServiceName checks that no request fails during planned actions. A task sends the
// requests by name to a service that has no published port, in both VIP and DNSRR modes.
func TestPlannedActionsDropNoRequestsByServiceName(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 3)
	first := c.Nodes[0]
	c.Load(pack.Nginx("nginx:latest"))
	first.MustMuster("network", "create", "back")
	first.MustMuster("service", "create", "-q", "--name", "app", "--network", "back", "--constraint", "node.hostname=="+first.Name, "nginx:latest")
	from := story.Caller{Node: first, Task: c.Running(first, "app")[0].ID}
	for mode, flags := range map[string][]string{"vip": healthCheckFlags, "dnsrr": nil} {
		t.Run(mode, func(t *testing.T) {
			first.MustMuster(slices.Concat([]string{
				"service", "create", "-q", "--replicas", "4", "--name", "web", "--network", "back", "--endpoint-mode", mode,
				"--update-monitor", "0s", "--rollback-monitor", "0s", "--drain-timeout", "5s",
			}, flags, []string{"nginx:latest"})...)
			single, kept := story.Clients()
			for _, cfg := range []*load.Config{&single, &kept} {
				cfg.URLs, cfg.Dial = []string{"http://192.0.2.1/quiet"}, from.Dialer("web")
			}
			steps := plannedActions(t, c)
			if flags == nil {
				steps = steps[2:] // skip the daemon restarts, which do not depend on health checks
			}
			runUnderLoad(t, c.Generate(single, kept), steps)
			first.MustMuster("service", "rm", "web")
		})
	}
}
