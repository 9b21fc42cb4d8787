package services

import (
	"fmt"
	"maps"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/internal/scenario"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
)

// stackModel is the part of TestSeededModel that deploys and removes a stack. The stack runs alongside the model's
// other services.
type stackModel struct{ *model }

// step deploys a random release, or removes the stack.
func (m stackModel) step() string {
	stacks, release := controlpb.NewStackServiceClient(m.Control()), uint32(m.r.IntN(4))
	if release == 0 {
		_, err := stacks.RemoveStack(m.ctx, &controlpb.RemoveStackRequest{Stack: "shop"})
		m.accept("remove the stack", err, errdefs.IsNotFound)
		maps.DeleteFunc(m.services, func(name string, _ want) bool { return strings.HasPrefix(name, "shop_") })
		return "remove the stack"
	}
	r, desc := scenario.ShopStack(release), fmt.Sprint("deploy release ", release)
	_, err := stacks.Apply(m.ctx, r)
	m.accept(desc, err)
	for _, declared := range r.GetObjects().GetServices() {
		s := declared.GetSpec()
		m.services[s.GetName()] = want{
			replicas: 1, image: pod.Main(s.GetTask()).GetImage(), port: s.GetPorts()[0].GetPublished(), networks: s.GetTask().GetNetworks()[0].GetNetwork(),
		}
	}
	return desc
}

// checkNoRemovedObjects checks that a converged cluster contains no pruned or removed objects.
func (m stackModel) checkNoRemovedObjects() {
	_, deployed := m.services["shop_0"]
	if n := scenario.ShopResources(m.State()); deployed && n != 3 || !deployed && n != 0 {
		m.t.Errorf("the stack has %d networks, secrets and records; deployed: %t", n, deployed)
	}
}
