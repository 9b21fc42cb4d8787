package client

import (
	"context"
	"iter"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/page"
)

// ListNodes lists all nodes.
func ListNodes(ctx context.Context, api controlpb.NodeServiceClient) ([]*controlpb.NodeView, error) {
	return page.All(func(token string) ([]*controlpb.NodeView, string, error) {
		r, err := api.ListNodes(ctx, &controlpb.ListNodesRequest{PageToken: token})
		return r.GetNodes(), r.GetNextPageToken(), err
	})
}

// ListServices lists all services.
func ListServices(ctx context.Context, api controlpb.ServiceServiceClient) ([]*controlpb.ServiceView, error) {
	return page.Collect(EachService(ctx, api, &controlpb.ListServicesRequest{}))
}

// EachService yields the services that match request, which must not specify a page.
func EachService(ctx context.Context, api controlpb.ServiceServiceClient, request *controlpb.ListServicesRequest) iter.Seq2[*controlpb.ServiceView, error] {
	return page.Each(func(token string) ([]*controlpb.ServiceView, string, error) {
		next := proto.CloneOf(request)
		next.PageToken = token
		r, err := api.ListServices(ctx, next)
		return r.GetServices(), r.GetNextPageToken(), err
	})
}

// StateETag returns a tag that changes whenever any cluster object changes.
func StateETag(ctx context.Context, api controlpb.ServiceServiceClient) (string, error) {
	r, err := api.ListServices(ctx, &controlpb.ListServicesRequest{PageSize: 1, ShortHistory: true})
	return r.GetStateEtag(), err
}

// ListStacks lists all stacks, ordered by name.
func ListStacks(ctx context.Context, api controlpb.StackServiceClient) ([]*controlpb.StackView, error) {
	return page.All(func(token string) ([]*controlpb.StackView, string, error) {
		r, err := api.ListStacks(ctx, &controlpb.ListStacksRequest{PageToken: token})
		return r.GetStacks(), r.GetNextPageToken(), err
	})
}

// ListTasks lists all tasks that match request, which must not specify a page.
func ListTasks(ctx context.Context, api controlpb.TaskServiceClient, request *controlpb.ListTasksRequest) ([]*clusterpb.Task, error) {
	return page.Collect(EachTask(ctx, api, request))
}

// EachTask is like [ListTasks], for lists that may be too long to keep in memory.
func EachTask(ctx context.Context, api controlpb.TaskServiceClient, request *controlpb.ListTasksRequest) iter.Seq2[*clusterpb.Task, error] {
	return page.Each(func(token string) ([]*clusterpb.Task, string, error) {
		next := proto.CloneOf(request)
		next.PageToken = token
		r, err := api.ListTasks(ctx, next)
		return r.GetTasks(), r.GetNextPageToken(), err
	})
}

// ListNetworks lists all networks.
func ListNetworks(ctx context.Context, api controlpb.NetworkServiceClient) ([]*controlpb.NetworkView, error) {
	return page.All(func(token string) ([]*controlpb.NetworkView, string, error) {
		r, err := api.ListNetworks(ctx, &controlpb.ListNetworksRequest{PageToken: token})
		return r.GetNetworks(), r.GetNextPageToken(), err
	})
}

// ListFiles lists all secrets, or all configs.
func ListFiles(ctx context.Context, api controlpb.FileServiceClient, kind clusterpb.FileKind) ([]*controlpb.FileView, error) {
	return page.All(func(token string) ([]*controlpb.FileView, string, error) {
		r, err := api.ListFiles(ctx, &controlpb.ListFilesRequest{Kind: kind, PageToken: token})
		return r.GetFiles(), r.GetNextPageToken(), err
	})
}

// ListVolumes lists all volumes.
func ListVolumes(ctx context.Context, api controlpb.VolumeServiceClient) ([]*controlpb.VolumeView, error) {
	return page.All(func(token string) ([]*controlpb.VolumeView, string, error) {
		r, err := api.ListVolumes(ctx, &controlpb.ListVolumesRequest{PageToken: token})
		return r.GetVolumes(), r.GetNextPageToken(), err
	})
}

// ListRoutes lists all HTTP routes, ordered by host and path.
func ListRoutes(ctx context.Context, api controlpb.RouteServiceClient) ([]*controlpb.RouteView, error) {
	return page.All(func(token string) ([]*controlpb.RouteView, string, error) {
		r, err := api.ListRoutes(ctx, &controlpb.ListRoutesRequest{PageToken: token})
		return r.GetRoutes(), r.GetNextPageToken(), err
	})
}

// ListImages lists all images on the connected node.
func ListImages(ctx context.Context, api controlpb.ImageServiceClient) ([]*controlpb.LocalImage, error) {
	return ListImageManifests(ctx, api, false)
}

// ListImageManifests is like [ListImages], but also includes each image's manifests if the "manifests" argument is
// true.
func ListImageManifests(ctx context.Context, api controlpb.ImageServiceClient, manifests bool) ([]*controlpb.LocalImage, error) {
	return page.All(func(token string) ([]*controlpb.LocalImage, string, error) {
		r, err := api.ListImages(ctx, &controlpb.ListImagesRequest{PageToken: token, Manifests: manifests})
		return r.GetImages(), r.GetNextPageToken(), err
	})
}

// ListContainers lists the containers on the connected node, including their sizes if size is set.
func ListContainers(ctx context.Context, api containerspb.ContainerServiceClient, size bool) ([]*containerspb.Container, error) {
	return page.All(func(token string) ([]*containerspb.Container, string, error) {
		r, err := api.ListContainers(ctx, &containerspb.ListContainersRequest{Size: size, PageToken: token})
		return r.GetContainers(), r.GetNextPageToken(), err
	})
}
