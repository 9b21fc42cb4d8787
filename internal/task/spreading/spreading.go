// Package spreading defines the service label that controls what happens when replicas are unevenly spread.
package spreading

import (
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// Label is [Auto] or [Off]. Without it, replicas that share one node are a finding, and a user rebalances them.
	Label = "muster.rebalance"
	// Annotation sets Label for a Kubernetes workload.
	Annotation = "muster.kubernetes.io/rebalance"

	// Auto rebalances the service when a node has returned.
	Auto = "auto"
	// Off accepts replicas that share one node.
	Off = "off"
)

// Of returns the value of a service's label.
func Of(s *clusterpb.ServiceSpec) string { return s.GetLabels()[Label] }

// Validate rejects a label that would have no effect.
func Validate(s *clusterpb.ServiceSpec) error {
	switch value := Of(s); {
	case value != "" && value != Auto && value != Off:
		return errtext.Invalidf("label %s=%.40q: use %s or %s", Label, value, Auto, Off)
	case value == Auto && s.GetReplicated() == nil:
		return errtext.Invalidf("label %s=%s: only tasks of a replicated service can move", Label, Auto)
	}
	return nil
}
