package client_test

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// pagedAPI returns two pages of one object each for every list request.
type pagedAPI struct {
	controlpb.NodeServiceClient
	controlpb.ServiceServiceClient
	controlpb.TaskServiceClient
	controlpb.ImageServiceClient
}

func id(token string) (id, next string) {
	if token == "" {
		return "first", "more"
	}
	return "after " + token, ""
}

func (pagedAPI) ListNodes(_ context.Context, r *controlpb.ListNodesRequest, _ ...grpc.CallOption) (*controlpb.ListNodesResponse, error) {
	id, next := id(r.GetPageToken())
	return &controlpb.ListNodesResponse{Nodes: []*controlpb.NodeView{{Node: &clusterpb.Node{Id: id}}}, NextPageToken: next}, nil
}

func (pagedAPI) ListServices(_ context.Context, r *controlpb.ListServicesRequest, _ ...grpc.CallOption) (*controlpb.ListServicesResponse, error) {
	id, next := id(r.GetPageToken())
	return &controlpb.ListServicesResponse{Services: []*controlpb.ServiceView{{Service: &clusterpb.Service{Id: id}}}, NextPageToken: next}, nil
}

func (pagedAPI) ListTasks(_ context.Context, r *controlpb.ListTasksRequest, _ ...grpc.CallOption) (*controlpb.ListTasksResponse, error) {
	id, next := id(r.GetPageToken())
	return &controlpb.ListTasksResponse{Tasks: []*clusterpb.Task{{Id: id, ServiceId: r.GetServiceIds()[0]}}, NextPageToken: next}, nil
}

func (pagedAPI) ListImages(_ context.Context, r *controlpb.ListImagesRequest, _ ...grpc.CallOption) (*controlpb.ListImagesResponse, error) {
	id, next := id(r.GetPageToken())
	return &controlpb.ListImagesResponse{Images: []*controlpb.LocalImage{{Name: id}}, NextPageToken: next}, nil
}

// TestListsIncludeAllPages checks that a list includes all pages.
func TestListsIncludeAllPages(t *testing.T) {
	var got []string
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Error(err)
		}
	}
	nodes, err := client.ListNodes(t.Context(), pagedAPI{})
	check(err)
	for _, n := range nodes {
		got = append(got, "node "+n.GetNode().GetId())
	}
	services, err := client.ListServices(t.Context(), pagedAPI{})
	check(err)
	for _, s := range services {
		got = append(got, "service "+s.GetService().GetId())
	}
	tasks, err := client.ListTasks(t.Context(), pagedAPI{}, &controlpb.ListTasksRequest{ServiceIds: []string{"web"}})
	check(err)
	for _, x := range tasks {
		got = append(got, "task "+x.GetId()+" of "+x.GetServiceId())
	}
	images, err := client.ListImages(t.Context(), pagedAPI{})
	check(err)
	for _, i := range images {
		got = append(got, "image "+i.GetName())
	}
	want := []string{
		"node first", "node after more", "service first", "service after more",
		"task first of web", "task after more of web", "image first", "image after more",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("lists (-want +got):\n%s", diff)
	}
}
