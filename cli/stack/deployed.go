package stack

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/proto/volume"
)

// deployedOnce returns a [project.Deploy.Lookup] that queries the cluster once. It stores an error in failed, and the
// caller must then discard the translation.
func deployedOnce(ctx context.Context, env *command.Env, failed *error) func(string) project.Deployed {
	var found *project.Deployed
	return func(name string) project.Deployed {
		if found == nil {
			found = &project.Deployed{Volumes: make(map[string]project.StoredVolume)}
			*failed = readDeployed(ctx, env, name, found)
		}
		return *found
	}
}

func readDeployed(ctx context.Context, env *command.Env, name string, d *project.Deployed) error {
	if stack.ValidateName(name) != nil {
		return nil //nolint:nilerr // the translation reports it, with a remedy
	}
	conn, err := env.Control()
	if err != nil {
		return err
	}
	r, err := controlpb.NewStackServiceClient(conn).GetStack(ctx, &controlpb.GetStackRequest{Stack: name, Objects: true})
	if err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	d.Inputs, d.Objects = stack.Present(r.GetStack().GetStack()).GetInputs(), r.GetObjects()
	cluster, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return err
	}
	d.ReadOnlyUploads = !feature.WritableUploads.In(cluster.GetCluster())
	views, err := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(conn))
	for _, view := range views {
		v := view.GetVolume()
		hasData := len(view.GetHolders()) > 0 || len(v.GetCopies()) > 0 || volume.AwaitsRestore(v) != ""
		if !v.GetRemoved() {
			d.Volumes[v.GetId()] = project.StoredVolume{Path: project.PathOf(v.GetSpec()), Used: hasData}
		}
	}
	for _, svc := range d.Objects.GetServices() {
		for _, m := range pod.Mounts(svc.GetSpec().GetTask()) {
			if v := m.GetVolume().GetVolume(); project.IsMount(m) {
				d.Volumes[v.GetName()] = project.StoredVolume{Path: project.PathOf(v), Used: true}
			}
		}
	}
	return err
}

// findHostPaths implements [project.Deploy.FindPaths].
func findHostPaths(ctx context.Context, env *command.Env, name string, paths []string) (project.Hosts, error) {
	conn, err := env.Control()
	if err != nil {
		return project.Hosts{}, err
	}
	r, err := systempb.NewSystemServiceClient(conn).FindHostPaths(ctx, &systempb.FindHostPathsRequest{Stack: name, Paths: paths})
	switch {
	case call.IsUnknownMethod(err):
		return project.Hosts{}, nil
	case errdefs.IsPermissionDenied(err):
		return project.Hosts{Denied: true}, nil
	case err != nil:
		return project.Hosts{}, fmt.Errorf("cannot look for bind sources and devices on the nodes: %w", err)
	}
	reports := make(map[string]*systempb.NodePaths)
	for _, report := range r.GetNodes() {
		reports[report.GetNodeId()] = report
	}
	hosts := project.Hosts{UsedBy: r.GetUsedBy()}
	views, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	for _, view := range views {
		report := reports[view.GetNode().GetId()]
		n := project.HostPaths{Node: view.GetNode(), Reported: report != nil && report.GetError() == "", Missing: make(map[string]*systempb.MissingPath)}
		for _, m := range report.GetMissing() {
			n.Missing[m.GetPath()] = m
		}
		hosts.Nodes = append(hosts.Nodes, n)
	}
	return hosts, err
}
