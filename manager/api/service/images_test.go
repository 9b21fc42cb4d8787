package service_test

import (
	"context"
	"strings"
	"testing"

	"github.com/muster/muster/manager/api/apitest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// tags is a fake registry that resolves every image to its most recent push.
type tags struct{ push string }

// Resolve implements service.Images.
func (t *tags) Resolve(_ context.Context, _ *state.State, image, _ string) (*clusterpb.ResolvedImage, error) {
	return &clusterpb.ResolvedImage{Image: image, Pinned: image + "@" + t.push}, nil
}

func TestResolveImages(t *testing.T) {
	const (
		changed = controlpb.ResolveImages_RESOLVE_IMAGES_CHANGED
		always  = controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS
		never   = controlpb.ResolveImages_RESOLVE_IMAGES_NEVER
	)
	byDigest := "nginx:1@sha256:" + strings.Repeat("a", 64)
	tests := map[string]struct {
		create, update controlpb.ResolveImages
		image          string // after the update; nginx:1 before
		want           string // the reference that nodes pull
	}{
		"default resolves a new tag":                       {image: "nginx:2", want: "nginx:2@second"},
		"default keeps the existing digest":                {image: "nginx:1", want: "nginx:1@first"},
		"mode changed resolves a new tag":                  {changed, changed, "nginx:2", "nginx:2@second"},
		"mode changed keeps the existing digest":           {changed, changed, "nginx:1", "nginx:1@first"},
		"mode changed leaves an unresolved tag unresolved": {never, changed, "nginx:1", "nginx:1"},
		"mode always follows a moved tag":                  {always, always, "nginx:1", "nginx:1@second"},
		"never":                                            {never, never, "nginx:2", "nginx:2"},
		"mode never keeps the existing digest":             {always, never, "nginx:1", "nginx:1@first"},
		"mode never does not resolve a new tag":            {always, never, "nginx:2", "nginx:2"},
		"user-pinned digest needs no lookup":               {always, always, byDigest, byDigest},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := apitest.New(t)
			registry := &tags{push: "first"}
			api := serve(s)
			api.Images = registry
			created, err := api.CreateService(t.Context(), &controlpb.CreateServiceRequest{Spec: web(), Resolve: tt.create})
			if err != nil {
				t.Fatal(err)
			}
			registry.push = "second"
			next := web()
			pod.Main(next.Task).Image = tt.image
			planned, err := api.UpdateService(t.Context(), &controlpb.UpdateServiceRequest{
				Service: "web", Version: created.GetService().GetVersion(), Spec: next, Resolve: tt.update, Plan: true,
			})
			if err != nil {
				t.Fatal(err)
			}
			updated, err := api.UpdateService(t.Context(), &controlpb.UpdateServiceRequest{
				Service: "web", Version: created.GetService().GetVersion(), Spec: next, Resolve: tt.update,
			})
			if err != nil {
				t.Fatal(err)
			}
			for desc, svc := range map[string]*clusterpb.Service{"planned": planned.GetService(), "updated": updated.GetService()} {
				if got := pod.Image(svc.GetSpec().GetTask(), svc.GetImages()); got != tt.want {
					t.Errorf("%s: nodes fetch %s, want %s", desc, got, tt.want)
				}
				if got := pod.Main(svc.GetSpec().GetTask()).GetImage(); got != tt.image {
					t.Errorf("%s: spec image = %s, want %s as written", desc, got, tt.image)
				}
			}
		})
	}
}
