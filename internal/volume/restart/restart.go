// Package restart decides whether a dependency forbids stopping a service for a restore.
package restart

import (
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/spec"
)

// Obstacle describes a dependency that would keep a service's tasks from starting again, or returns "". A dependency that
// is only down does not count: it may be restarting after its own restore, or may need that restore to become healthy.
func Obstacle(s *clusterpb.ServiceSpec, serviceByName func(string) (*clusterpb.Service, bool)) string {
	for _, d := range s.GetDependsOn() {
		switch other, exists := serviceByName(d.GetService()); {
		case !exists:
			return dependency.WaitingText(d) + ": there is no such service; create it, or remove the dependency"
		case spec.IsJob(other.GetSpec()), autoscale.Asleep(other):
		case other.GetPausedToZero():
			return dependency.WaitingText(d) + ": it is paused; resume it, or remove the dependency"
		}
	}
	return ""
}
