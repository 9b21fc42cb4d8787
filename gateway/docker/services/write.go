package services

import (
	"context"
	"fmt"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/internal/clash"
	"github.com/muster/muster/gateway/docker/internal/form"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/task/redeploy"
	"github.com/muster/muster/internal/task/undo"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
)

func (a *api) create(ctx context.Context, c *rest.Call) error {
	spec, err := a.readSpec(ctx, c, nil)
	if err != nil {
		return err
	}
	request, warnings, err := decode.CreateService(spec)
	if err != nil {
		return err
	}
	if pod.Main(request.GetSpec().GetTask()).RegistryAuth, err = c.RegistryAuth(); err != nil {
		return err
	}
	if request.DockerForm, err = form.IfSupported(ctx, a.conn, request.GetDockerForm()); err != nil {
		return err
	}
	if spec.Name == "" {
		request.Spec.Name = client.RandomName()
	}
	r, err := client.CreateService(ctx, a.services, request, spec.Name == "")
	if err != nil {
		return clash.As(http.StatusBadRequest, err)
	}
	return c.JSON(http.StatusCreated, swarm.ServiceCreateResponse{ID: r.GetService().GetId(), Warnings: c.Warnings(append(warnings, settingNames.Warnings(r)...)...)})
}

func (a *api) update(ctx context.Context, c *rest.Call) error {
	version, err := c.ObjectVersion()
	if err != nil {
		return err
	}
	old, err := a.service(ctx, c.Name)
	if err != nil {
		return err
	}
	// The request is merged with old, which must be the version that the client read.
	if old.GetVersion() != version {
		return fmt.Errorf("service %s is at version %d, not %d: %w", old.GetSpec().GetName(), old.GetVersion(), version, errdefs.ErrConflict)
	}
	var warnings []string
	switch rollback := c.Query.Get("rollback"); rollback {
	case "", "none":
		warnings, err = a.change(ctx, c, old)
	case "previous":
		warnings, err = a.rollBack(ctx, old)
	default:
		err = rest.Invalidf("invalid rollback %s: must be previous or none", text.Quote(rollback))
	}
	if err != nil {
		return clash.As(http.StatusBadRequest, err)
	}
	return c.JSON(http.StatusOK, swarm.ServiceUpdateResponse{Warnings: c.Warnings(warnings...)})
}

func (a *api) change(ctx context.Context, c *rest.Call, old *clusterpb.Service) (warnings []string, err error) {
	spec, err := a.readSpec(ctx, c, old.GetFiles())
	if err != nil {
		return nil, err
	}
	request, warnings, err := decode.UpdateService(old, spec, int(c.Version))
	if err != nil {
		return nil, err
	}
	if pod.Main(request.GetSpec().GetTask()).RegistryAuth, err = c.RegistryAuth(); err != nil {
		return nil, err
	}
	if request.DockerForm, err = form.IfSupported(ctx, a.conn, request.GetDockerForm()); err != nil {
		return nil, err
	}
	request.AddedFiles = addedFiles(spec, old.GetFiles())
	switch from := c.Query.Get("registryAuthFrom"); swarm.RegistryAuthSource(from) {
	case "", swarm.RegistryAuthFromSpec:
		request.LoginFrom = controlpb.UpdateServiceRequest_LOGIN_FROM_SPEC
	case swarm.RegistryAuthFromPreviousSpec:
		request.LoginFrom = controlpb.UpdateServiceRequest_LOGIN_FROM_PREVIOUS_SPEC
	default:
		return nil, rest.Invalidf("invalid registryAuthFrom %s: must be spec or previous-spec", text.Quote(from))
	}
	r, err := a.services.UpdateService(ctx, request)
	if r.GetService().GetRepeatedSpec() { // as in Docker, an update without changes resumes a failed rollout
		_, err = redeploy.Retry(ctx, a.services, r.GetService())
	}
	return append(warnings, settingNames.Warnings(r)...), err
}

// rollBack reverts to PreviousSpec, so a second rollback undoes the first, as in Docker. The API
// specifies that the body is ignored.
func (a *api) rollBack(ctx context.Context, old *clusterpb.Service) (warnings []string, err error) {
	previous := decode.Previous(old)
	switch {
	case previous == nil:
		return nil, rest.Invalidf("service %s does not have a previous spec", old.GetSpec().GetName())
	case old.GetRepeatedSpec():
		return []string{`the last update changed nothing, so there is nothing to undo; "muster service rollback" goes back further`}, nil
	}
	if undo.OnlyRestarts(previous, rollout.Present(old)) {
		warnings = []string{`the last update only restarted the tasks, so the version stays the same; "muster service rollback" skips restarts`}
	}
	r, err := a.services.RollbackService(ctx, &controlpb.RollbackServiceRequest{Service: old.GetId(), Version: old.GetVersion(), To: previous.GetNumber()})
	return append(warnings, settingNames.Warnings(r)...), err
}
