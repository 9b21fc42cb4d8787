package service

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
)

// TakeLogin gives the main container of next the registry login of one of the service's
// specs, unless it has its own. A login never goes to another registry.
func TakeLogin(next *clusterpb.ServiceSpec, svc *clusterpb.Service, from controlpb.UpdateServiceRequest_LoginFrom) {
	var source *clusterpb.ServiceSpec
	switch history := svc.GetHistory(); {
	case from == controlpb.UpdateServiceRequest_LOGIN_FROM_SPEC:
		source = svc.GetSpec()
	case from == controlpb.UpdateServiceRequest_LOGIN_FROM_PREVIOUS_SPEC && len(history) > 0:
		source = history[len(history)-1].GetSpec()
	default:
		return
	}
	if was, is := pod.Main(source.GetTask()), pod.Main(next.GetTask()); registryOf(was) == registryOf(is) {
		is.RegistryAuth = cmp.Or(is.GetRegistryAuth(), was.GetRegistryAuth())
	}
}

func registryOf(c *clusterpb.ContainerSpec) string {
	ref, _ := image.Parse(c.GetImage()) // the spec is valid
	return ref.Registry()
}
