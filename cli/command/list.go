package command

import (
	"context"
	"iter"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/page"
)

// Nodes lists all nodes.
func Nodes(ctx context.Context, client controlpb.NodeServiceClient) ([]*controlpb.NodeView, error) {
	return page.All(func(token string) ([]*controlpb.NodeView, string, error) {
		r, err := client.ListNodes(ctx, &controlpb.ListNodesRequest{PageToken: token})
		return r.GetNodes(), r.GetNextPageToken(), err
	})
}

// Services lists all services.
func Services(ctx context.Context, client controlpb.ServiceServiceClient) ([]*controlpb.ServiceView, error) {
	return page.Collect(EachService(ctx, client, &controlpb.ListServicesRequest{}))
}

// EachService yields the services that match request, which must not specify a page.
func EachService(ctx context.Context, client controlpb.ServiceServiceClient, request *controlpb.ListServicesRequest) iter.Seq2[*controlpb.ServiceView, error] {
	return page.Each(func(token string) ([]*controlpb.ServiceView, string, error) {
		next := proto.CloneOf(request)
		next.PageToken = token
		r, err := client.ListServices(ctx, next)
		return r.GetServices(), r.GetNextPageToken(), err
	})
}

// StateETag returns a tag that changes whenever any cluster object changes.
func StateETag(ctx context.Context, client controlpb.ServiceServiceClient) (string, error) {
	r, err := client.ListServices(ctx, &controlpb.ListServicesRequest{PageSize: 1, ShortHistory: true})
	return r.GetStateEtag(), err
}

// Stacks lists all stacks, ordered by name.
func Stacks(ctx context.Context, client controlpb.StackServiceClient) ([]*controlpb.StackView, error) {
	return page.All(func(token string) ([]*controlpb.StackView, string, error) {
		r, err := client.ListStacks(ctx, &controlpb.ListStacksRequest{PageToken: token})
		return r.GetStacks(), r.GetNextPageToken(), err
	})
}

// Tasks lists all tasks that match request, which must not specify a page.
func Tasks(ctx context.Context, client controlpb.TaskServiceClient, request *controlpb.ListTasksRequest) ([]*clusterpb.Task, error) {
	return page.Collect(EachTask(ctx, client, request))
}

// EachTask is like [Tasks], for lists that may be too long to keep in memory.
func EachTask(ctx context.Context, client controlpb.TaskServiceClient, request *controlpb.ListTasksRequest) iter.Seq2[*clusterpb.Task, error] {
	return page.Each(func(token string) ([]*clusterpb.Task, string, error) {
		next := proto.CloneOf(request)
		next.PageToken = token
		r, err := client.ListTasks(ctx, next)
		return r.GetTasks(), r.GetNextPageToken(), err
	})
}

// Networks lists all networks.
func Networks(ctx context.Context, client controlpb.NetworkServiceClient) ([]*controlpb.NetworkView, error) {
	return page.All(func(token string) ([]*controlpb.NetworkView, string, error) {
		r, err := client.ListNetworks(ctx, &controlpb.ListNetworksRequest{PageToken: token})
		return r.GetNetworks(), r.GetNextPageToken(), err
	})
}

// Files lists all secrets, or all configs.
func Files(ctx context.Context, client controlpb.FileServiceClient, kind clusterpb.FileKind) ([]*controlpb.FileView, error) {
	return page.All(func(token string) ([]*controlpb.FileView, string, error) {
		r, err := client.ListFiles(ctx, &controlpb.ListFilesRequest{Kind: kind, PageToken: token})
		return r.GetFiles(), r.GetNextPageToken(), err
	})
}

// Volumes lists all volumes.
func Volumes(ctx context.Context, client controlpb.VolumeServiceClient) ([]*controlpb.VolumeView, error) {
	return page.All(func(token string) ([]*controlpb.VolumeView, string, error) {
		r, err := client.ListVolumes(ctx, &controlpb.ListVolumesRequest{PageToken: token})
		return r.GetVolumes(), r.GetNextPageToken(), err
	})
}

// Images lists all images on the connected node.
func Images(ctx context.Context, client controlpb.ImageServiceClient) ([]*controlpb.LocalImage, error) {
	return page.All(func(token string) ([]*controlpb.LocalImage, string, error) {
		r, err := client.ListImages(ctx, &controlpb.ListImagesRequest{PageToken: token})
		return r.GetImages(), r.GetNextPageToken(), err
	})
}

// Containers lists the containers on the connected node, including their sizes if size is set.
func Containers(ctx context.Context, client containerspb.ContainerServiceClient, size bool) ([]*containerspb.Container, error) {
	return page.All(func(token string) ([]*containerspb.Container, string, error) {
		r, err := client.ListContainers(ctx, &containerspb.ListContainersRequest{Size: size, PageToken: token})
		return r.GetContainers(), r.GetNextPageToken(), err
	})
}
