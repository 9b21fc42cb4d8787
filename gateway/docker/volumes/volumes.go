// Package volumes serves /volumes of the Engine API.
package volumes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/internal/form"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/api/offline"
	"github.com/muster/muster/internal/volume/held"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/restrict"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
)

type api struct {
	conn    *offline.Conn
	volumes catalog.Volumes
	cluster controlpb.VolumeServiceClient
	items   catalog.Items
	local   nodepb.LocalServiceClient
}

// Routes returns the operations on volumes.
func Routes(daemon grpc.ClientConnInterface) []rest.Route {
	perRequest := func(handle func(api, context.Context, *rest.Call) error) func(context.Context, *rest.Call) error {
		return func(ctx context.Context, c *rest.Call) error {
			conn := &offline.Conn{ClientConnInterface: daemon}
			a := api{conn, catalog.NewVolumes(conn), controlpb.NewVolumeServiceClient(conn), catalog.Items{Conn: conn}, nodepb.NewLocalServiceClient(conn)}
			return handle(a, ctx, c)
		}
	}
	return []rest.Route{
		{Pattern: "GET /volumes", Handle: perRequest(api.list)},
		{Pattern: "GET /volumes/{name}", Handle: perRequest(api.inspect)},
		{Pattern: "POST /volumes/create", Handle: perRequest(api.create)},
		{Pattern: "PUT /volumes/{name}", Handle: perRequest(api.update)},
		{Pattern: "DELETE /volumes/{name}", Handle: perRequest(api.remove)},
		{Pattern: "POST /volumes/prune", Handle: perRequest(api.prune)},
	}
}

func (a api) create(ctx context.Context, c *rest.Call) error {
	var body volume.CreateRequest
	if err := c.Decode(&body); err != nil {
		return err
	}
	if body.Name == "" {
		body.Name, body.Labels = id.NewStandalone(), maps.Collect(maps.All(body.Labels))
		body.Labels[catalog.AnonymousLabel] = ""
	}
	request, err := decode.CreateVolume(body)
	if err != nil {
		return err
	}
	if request.DockerForm, err = form.IfSupported(ctx, a.conn, request.GetDockerForm()); err != nil && !rest.IsNoManager(err) {
		return err
	}
	v, err := a.volumes.Create(ctx, request)
	if errdefs.IsAlreadyExists(err) { // not an error in Docker, and scripts rely on that
		if v, err = a.get(ctx, body.Name); err == nil && !satisfies(v, request) {
			return rest.Errorf(http.StatusConflict, "volume %s already exists with different labels or options", body.Name)
		}
	}
	if err != nil {
		return err
	}
	return c.JSON(http.StatusCreated, v.Docker())
}

// satisfies reports whether a volume has every setting requested by r. As in Docker, a node's own volume may have other labels
// and options, except for backup and standby settings.
func satisfies(existing catalog.Volume, r *controlpb.CreateVolumeRequest) bool {
	v := existing.GetVolume()
	if !existing.InCluster || existing.Local.GetStandalone() {
		return len(policy.Changed(v.GetSpec().GetLabels(), r.GetSpec().GetLabels())) == 0
	}
	merged := proto.CloneOf(v.GetSpec())
	proto.Merge(merged, r.GetSpec())
	return proto.Equal(merged, v.GetSpec()) && (proto.Size(r.GetPolicy()) == 0 || proto.Equal(r.GetPolicy(), v.GetPolicy()))
}

func (a api) update(ctx context.Context, c *rest.Call) error {
	var body struct{ Spec volume.ClusterVolumeSpec }
	// Do not use ObjectVersion, which rejects 0. A volume that exists only in a service's spec has version 0.
	version, err := c.Int("version", 0)
	if err := cmp.Or(err, c.Decode(&body)); err != nil {
		return err
	}
	old, err := a.get(ctx, c.Name)
	if err != nil {
		return err
	}
	if current := old.GetVolume().GetVersion(); current != uint64(version) {
		return fmt.Errorf("volume %s is at version %d, not %d: %w", c.Name, current, version, errdefs.ErrConflict)
	}
	request, err := decode.UpdateVolume(old.VolumeView, body.Spec)
	if err != nil {
		return err
	}
	if _, err := a.cluster.UpdateVolume(ctx, request); err != nil {
		return err
	}
	return c.Status(http.StatusOK)
}

func (a api) remove(ctx context.Context, c *rest.Call) error {
	if isCompose(c) {
		if err := a.checkOnlyLocal(ctx, c.Name); err != nil {
			return err
		}
	}
	_, err := a.volumes.Remove(ctx, c.Name)
	if held.IsRefusal(err) && c.Bool("force") && !isCompose(c) { // Compose always sets force
		_, err = a.volumes.RemoveWith(ctx, &controlpb.RemoveVolumeRequest{Name: c.Name, Force: true})
	}
	switch {
	case err == nil:
		a.awaitRemoval(ctx, c.Name)
	case errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), " is in use "):
		return rest.Errorf(http.StatusConflict, "remove %s: volume is in use: %s", c.Name, rest.ErrorOf(err).Message) // clients match on it
	case !errdefs.IsNotFound(err) || !c.Bool("force"):
		return rest.Missing(err, "volume", c.Name)
	}
	return c.Status(http.StatusNoContent)
}

// isCompose reports whether Compose sent a removal. "muster compose" and Compose 2 before 2.24 send the default user
// agent of Docker's CLI library, and always set force.
func isCompose(c *rest.Call) bool {
	agent := c.Request.UserAgent()
	return strings.Contains(agent, "compose/") || strings.HasPrefix(agent, "Docker-Client/unknown-version") && c.Bool("force")
}

// checkOnlyLocal rejects a removal that would delete data on another node. Compose acts on one node, but removes
// volumes by name, even if it has not created them.
func (a api) checkOnlyLocal(ctx context.Context, name string) error {
	v, err := a.volumes.Get(ctx, name)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil || v.GetVolume().GetRemoved() || v.Local.GetStandalone() {
		return err
	}
	self, err := a.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return err
	}
	// v.Local does not identify this node's copy if the caller is not an admin.
	v.Holders = slices.DeleteFunc(v.GetHolders(), func(h *controlpb.VolumeHolder) bool { return h.GetNodeId() == self.GetNodeId() })
	if nodes := v.OtherNodes(); len(nodes) > 0 {
		return rest.Errorf(http.StatusConflict, `volume %s has data on node %s: "muster volume rm %[1]s" deletes it on all nodes`, name, strings.Join(nodes, ", "))
	}
	return nil
}

// awaitRemoval gives the nodes a few seconds to remove their copies. The name is in use until then,
// and clients often re-create the volume right after removing it.
func (a api) awaitRemoval(ctx context.Context, name string) {
	const timeout = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	delays := wait.Exact(20*time.Millisecond, timeout)
	for {
		if r, _ := a.cluster.GetVolume(offline.FailFast(ctx), &controlpb.GetVolumeRequest{Name: name}); !r.GetVolume().GetVolume().GetRemoved() {
			return
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return
		}
	}
}

// prune removes only anonymous volumes, unless the filter all=true is set.
func (a api) prune(ctx context.Context, c *rest.Call) error {
	f, err := c.Filters("all", "label", "label!")
	if err != nil {
		return err
	}
	fits, err := filter.Prune(f, time.Now())
	named, errAll := filter.Bool(f, "all", false)
	if err := cmp.Or(err, errAll); err != nil {
		return err
	}
	report := volume.PruneReport{VolumesDeleted: []string{}}
	all, err := a.localOnlyVolumes(ctx)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(v catalog.Volume) bool {
		return !v.Unused() || !named && !v.Anonymous() || !fits(v.GetVolume().GetSpec().GetLabels(), v.GetVolume().GetCreatedAt().AsTime())
	})
	var sizes map[string]int64
	if len(all) > 0 {
		sizes, _ = a.items.VolumeSizes(ctx) // the sizes are only for the report
	}
	for _, v := range all {
		isRestricted := len(v.GetRestrictedBy()) > 0 || restrict.IsAdminOnly(v.GetVolume().GetSpec().GetLabels())
		switch _, err := a.volumes.Remove(ctx, v.Name()); {
		case isRestricted && errdefs.IsPermissionDenied(err):
		case err == nil:
			report.VolumesDeleted = append(report.VolumesDeleted, v.Name())
			report.SpaceReclaimed += uint64(sizes[v.Name()])
		case !filter.LostRace(err):
			return err
		}
	}
	return c.JSON(http.StatusOK, report)
}

// localOnlyVolumes returns the volumes that have no copy on another node.
// Docker users expect a prune to affect only one node's data.
func (a api) localOnlyVolumes(ctx context.Context) ([]catalog.Volume, error) {
	self, err := a.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return nil, err
	}
	all, err := a.volumes.List(ctx)
	if err != nil && !rest.IsNoManager(err) {
		return nil, err
	}
	elsewhere := func(h *controlpb.VolumeHolder) bool { return h.GetNodeId() != self.GetNodeId() }
	return slices.DeleteFunc(all, func(v catalog.Volume) bool {
		return slices.ContainsFunc(v.GetHolders(), elsewhere) || slices.ContainsFunc(v.GetVolume().GetCopies(), (*clusterpb.VolumeCopy).GetMissing)
	}), nil
}
