package service_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/raftstore/storetest"
)

// TestNetworkReferencesAreStoredAsNames checks that a spec stores network names, however the
// networks were specified.
func TestNetworkReferencesAreStoredAsNames(t *testing.T) {
	tests := map[string]struct {
		given []string
		want  string // the names, or part of the error
		kind  func(error) bool
	}{
		"by name":                     {[]string{"front", "back"}, "front back", nil},
		"by id":                       {[]string{"x2"}, "back", nil},
		"by ID prefix":                {[]string{"y"}, "idle", nil},
		"unknown":                     {[]string{"front", "nope"}, `no network "nope"; available networks: back, front, idle`, errdefs.IsNotFound},
		"same network by name and ID": {[]string{"front", "x1"}, "network front is specified twice", errdefs.IsInvalidArgument},
		"ingress network":             {[]string{"ingr"}, "network ingress cannot be named", errdefs.IsInvalidArgument},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, web())
			s.Commit(storetest.Ingress("10.9.0.0/16"), storetest.Network("x1", "front", "10.0.0.0/24"),
				storetest.Network("x2", "back", "10.1.0.0/24"), storetest.Network("y3", "idle", "10.2.0.0/24"))
			spec := specNamed("db")
			spec.Task.Networks = storetest.Networks(tt.given...)
			created, err := serve(s).CreateService(apitest.Request(t, "r1"), createWithoutResolving(spec))
			spec = web()
			spec.Task.Networks = storetest.Networks(tt.given...)
			updated, again := serve(s).UpdateService(apitest.Request(t, "r2"), &controlpb.UpdateServiceRequest{
				Service: "web", Spec: spec, Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_NEVER,
			})
			if tt.kind != nil {
				checkRejected(t, err, again, tt.kind, tt.want)
				return
			}
			if err != nil || again != nil {
				t.Fatal(err, again)
			}
			for _, svc := range []*clusterpb.Service{created.GetService(), updated.GetService()} {
				var names []string
				for _, a := range svc.GetSpec().GetTask().GetNetworks() {
					names = append(names, a.GetNetwork())
				}
				if got := strings.Join(names, " "); got != tt.want {
					t.Errorf("the spec names %q, want %q", got, tt.want)
				}
			}
		})
	}
}

func TestNoNetworkYet(t *testing.T) {
	s := newStore(t, web())
	spec := specNamed("db")
	spec.Task.Networks = storetest.Networks("back")
	_, err := serve(s).CreateService(t.Context(), createWithoutResolving(spec))
	if err == nil || !strings.Contains(err.Error(), `no network "back"; available networks: none yet`) {
		t.Errorf("got %v", err)
	}
}
