package plan

import (
	"fmt"
	"maps"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/api/network"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/fields"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

func (p *planner) planNetworks(all []*clusterpb.NetworkSpec) error {
	return each(fixedFirst(all, func(n *clusterpb.NetworkSpec) bool { return len(n.GetSubnets()) > 0 }), p.planNetwork)
}

// planNetwork creates a network, or checks that the existing one matches. Networks are immutable.
func (p *planner) planNetwork(want *clusterpb.NetworkSpec) error {
	k := networkKey(want)
	if want.GetIngress() {
		return fmt.Errorf("%s: the ingress network cannot belong to a stack: %w", k, errdefs.ErrInvalidArgument)
	}
	p.next.Objects.Networks = append(p.next.Objects.Networks, want)
	live, exists := p.before.NetworkByName(k.name)
	if !exists {
		create, err := network.Creation(p.trial, want)
		if err != nil {
			return k.wrap(err)
		}
		p.list(k, live, stack.Create).Object.Id = create.GetId()
		p.change.Networks = append(p.change.Networks, create)
		p.trial, err = try(p.trial, state.CreateNetwork(create))
		return err
	}
	if err := checkOwner(k, stack.Of(live.GetSpec()), p.request.GetStack()); err != nil {
		return err
	}
	if differs := fields.Diff(effectiveNetworkSpec(live.GetSpec()), effectiveNetworkSpec(want)); len(differs) > 0 {
		return fmt.Errorf("%s cannot be changed (%s): give it another name to move its services to a new network: %w",
			k, fieldNames(differs), errdefs.ErrFailedPrecondition)
	}
	if !maps.Equal(live.GetSpec().GetLabels(), want.GetLabels()) {
		p.warn("%s keeps the labels that it was created with", k)
	}
	p.list(k, live, stack.Keep)
	return nil
}

// effectiveNetworkSpec returns the fields of a spec that affect tasks, with defaults filled in.
func effectiveNetworkSpec(n *clusterpb.NetworkSpec) *clusterpb.NetworkSpec {
	n = proto.CloneOf(n)
	n.Labels, n.Ipv4, n.Ipv6 = nil, new(spec.HasIPv4(n)), spec.HasIPv6(n)
	return n
}
