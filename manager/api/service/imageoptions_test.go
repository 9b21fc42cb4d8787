package service_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/api/service"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

type emptyRegistry struct{}

func (emptyRegistry) Resolve(context.Context, *state.State, string, string) (*clusterpb.ResolvedImage, error) {
	return nil, errdefs.ErrNotFound
}

func TestUnresolvedImageIsAWarningIfAllowed(t *testing.T) {
	server := serve(newStore(t, web()))
	server.Images = emptyRegistry{}
	request := &controlpb.CreateServiceRequest{Spec: specNamed("db")}
	if _, err := server.CreateService(apitest.Request(t, "r1"), request); !errdefs.IsNotFound(err) {
		t.Errorf("got %v, want NotFound", err)
	}
	request.AllowUnresolved = true
	if r, err := server.CreateService(apitest.Request(t, "r2"), request); err != nil || len(r.GetWarnings()) != 1 {
		t.Errorf("got %v, %v; want one warning", r, err)
	}
}

func TestPlatformsOfAPinnedImageAreKept(t *testing.T) {
	s, next := newStore(t, web()), web()
	pod.Main(next.GetTask()).Image = "app@sha256:" + strings.Repeat("a", 64)
	update := func(request string, platforms ...*clusterpb.Platform) error {
		_, err := serve(s).UpdateService(apitest.Request(t, request), &controlpb.UpdateServiceRequest{Service: "web", Spec: next, Platforms: platforms})
		return err
	}
	if err := update("r1", &clusterpb.Platform{Os: "li\nux"}); !errdefs.IsInvalidArgument(err) {
		t.Errorf("got %v, want InvalidArgument", err)
	}
	if err := errors.Join(update("r2", &clusterpb.Platform{Os: "linux"}), update("r3")); err != nil {
		t.Fatal(err)
	}
	if images := s.service().GetImages(); len(images) != 1 || len(images[0].GetPlatforms()) != 1 {
		t.Errorf("images are %v", images)
	}
}

// fixedRegistry resolves every name to the same image.
type fixedRegistry struct{ image *clusterpb.ResolvedImage }

func (r fixedRegistry) Resolve(context.Context, *state.State, string, string) (*clusterpb.ResolvedImage, error) {
	return r.image, nil
}

// TestRateLimitKeepsKnownVolumes checks that a service keeps its known image volumes if the
// registry returns the image index but rejects the request for the manifest.
func TestRateLimitKeepsKnownVolumes(t *testing.T) {
	pinned, linux := "db@sha256:"+strings.Repeat("a", 64), []*clusterpb.Platform{{Os: "linux"}}
	policy := service.FallbackPolicy{
		Images:  fixedRegistry{&clusterpb.ResolvedImage{Image: "db", Pinned: pinned, Platforms: linux}},
		Current: &clusterpb.Service{Images: []*clusterpb.ResolvedImage{{Image: "db", Pinned: pinned, Platforms: linux, Volumes: []string{"/data"}}}},
	}
	if got, err := policy.Resolve(t.Context(), nil, "db", ""); err != nil || len(got.GetVolumes()) != 1 {
		t.Errorf("got %v, %v; want the known volume", got, err)
	}
}
