package route

import (
	"context"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/traefik"
	"github.com/muster/muster/client"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// WarnOfTraefikLabels prints the equivalent routes of the services that rely on Traefik, unless the cluster runs it.
func WarnOfTraefikLabels(ctx context.Context, env *command.Env, syntax traefik.Syntax, declared ...*clusterpb.ServiceSpec) {
	existing := func() (specs []*clusterpb.ServiceSpec, err error) {
		api, err := command.Client(env, controlpb.NewServiceServiceClient)()
		if err != nil {
			return nil, err
		}
		views, err := client.ListServices(ctx, api)
		for _, view := range views {
			specs = append(specs, view.GetService().GetSpec())
		}
		return specs, err
	}
	for _, warning := range traefik.Warnings(declared, existing, syntax) {
		env.Warn(warning)
	}
}
