package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// WithPublishedPort returns an edit that publishes a service on a port.
func WithPublishedPort(port uint32) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) {
		s.Ports = []*clusterpb.Port{{
			Protocol: clusterpb.Port_PROTOCOL_TCP, Target: 80, Published: port, Mode: clusterpb.Port_MODE_INGRESS,
		}}
	}
}

// InNetworks returns an edit that attaches a service to the space-separated networks.
func InNetworks(names string) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) { s.Task.Networks = storetest.Networks(strings.Fields(names)...) }
}

// ReserveCores returns an edit that reserves n cores for each task.
func ReserveCores(n int64) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) { s.Task.Reservations = &clusterpb.Resources{NanoCpus: n * 1e9} }
}

// Seconds returns a duration for a spec.
func Seconds(s float64) *durationpb.Duration {
	return durationpb.New(time.Duration(s * float64(time.Second)))
}

// ShopStack returns a request that deploys two services with a network and a secret. Each release has
// a different image, network and secret content, and the services swap ports.
func ShopStack(release uint32) *controlpb.ApplyRequest {
	net := fmt.Sprint("shop_net", release)
	set := &clusterpb.ObjectSet{
		Networks: []*clusterpb.NetworkSpec{{Name: net}},
		Files:    []*clusterpb.DeclaredFile{{Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "shop_key"}, Content: fmt.Append(nil, release)}},
	}
	for i := range uint32(2) {
		s := cluster.Spec(fmt.Sprint("shop_", i), 1, WithPublishedPort(9000+(release+i)%2), InNetworks(net))
		s.Update = &clusterpb.UpdateConfig{Monitor: Seconds(0), FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_CONTINUE}
		c := pod.Main(s.GetTask())
		c.Image, c.Files = fmt.Sprint("v", release), []*clusterpb.FileReference{{Kind: file.Secret, Name: "shop_key"}}
		set.Services = append(set.Services, &clusterpb.DeclaredService{Spec: s})
	}
	return &controlpb.ApplyRequest{Stack: "shop", Objects: set, Prune: true}
}

// ShopResources counts the stack's networks and secrets, plus the stack object itself.
func ShopResources(s *state.State) (n int) {
	for net := range s.Networks() {
		if stack.Of(net.GetSpec()) == "shop" {
			n++
		}
	}
	return n + len(slices.Collect(s.Files(file.Secret))) + len(slices.Collect(state.Stacks(s)))
}
