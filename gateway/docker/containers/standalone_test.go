package containers

import (
	"bytes"
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/internal/runspec"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// standaloneNode serves one stopped standalone container, and a default bridge.
type standaloneNode struct {
	grpc.ClientConnInterface

	id   string
	spec *standalonepb.Spec
	// beforeUpdate runs once, between the read of the container and its update.
	beforeUpdate func()
	// samples is the number of samples that the node returns before it reports the container as removed.
	samples int
}

func newStandaloneNode(t *testing.T) *standaloneNode {
	t.Helper()
	return newStandaloneNodeWith(t, `{"Image":"app"}`)
}

func newStandaloneNodeWith(t *testing.T, body string) *standaloneNode {
	t.Helper()
	var request runspec.Request
	if err := rest.Unmarshal([]byte(body), &request); err != nil {
		t.Fatal(err)
	}
	spec, _, err := runspec.Convert(request)
	if err != nil {
		t.Fatal(err)
	}
	return &standaloneNode{id: id.NewStandalone(), spec: spec}
}

func (n *standaloneNode) container() *containerspb.Container {
	return &containerspb.Container{
		Task: &clusterpb.Task{Id: n.id, Spec: n.spec.GetTask()}, Standalone: &standalonepb.Container{Id: n.id, Spec: n.spec},
	}
}

func (n *standaloneNode) Invoke(_ context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	switch r := response.(type) {
	case *containerspb.GetContainerResponse:
		r.Container = n.container()
	case *containerspb.ListContainersResponse:
		r.Containers = []*containerspb.Container{n.container()}
	case *containerspb.MeasureContainerResponse:
		if n.samples--; n.samples < 0 {
			return errdefs.ErrNotFound
		}
	case *controlpb.GetImageResponse:
		r.Config = []byte("{}")
		r.Images = []*controlpb.LocalImage{{Manifests: []*controlpb.ImageManifest{{Digest: "sha256:1", Platform: platforms.DefaultString(), Available: true}}}}
	case *standalonepb.ListBridgesResponse:
		r.Bridges = []*standalonepb.Bridge{{Id: "id-of-bridge", Spec: &standalonepb.BridgeSpec{Name: "bridge"}}}
	}
	if update, ok := request.(*standalonepb.UpdateContainerRequest); ok {
		if hook := n.beforeUpdate; hook != nil {
			n.beforeUpdate = nil
			hook()
		}
		if base := update.GetBaseDockerConfig(); len(base) > 0 && !bytes.Equal(base, n.spec.GetDockerConfig()) {
			return errdefs.ErrConflict
		}
		n.spec.DockerConfig = update.GetSpec().GetDockerConfig()
	}
	return nil
}

func TestConcurrentUpdatesAreBothApplied(t *testing.T) {
	node := newStandaloneNode(t)
	update := func(body string) {
		if w := node.call(http.MethodPost, "/containers/{id}/update", body); w.Code != http.StatusOK {
			t.Errorf("%s: status %d, %s", body, w.Code, w.Body)
		}
	}
	node.beforeUpdate = func() { update(`{"CpuShares":512}`) }
	update(`{"PidsLimit":9}`)
	if h := settingsOf(viewOf(node.container())).HostConfig; h.CPUShares != 512 || h.PidsLimit == nil {
		t.Errorf("CPU shares %d and PID limit %v, want both to be set", h.CPUShares, h.PidsLimit)
	}
}

func TestListHasTheNetworkIDsOfAStoppedContainer(t *testing.T) {
	list, err := List(t.Context(), newStandaloneNode(t), false)
	if err != nil || list[0].NetworkSettings.Networks["bridge"].NetworkID != "id-of-bridge" {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestStatsOfARemovedContainerEndWithoutAnEmptySample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newStandaloneNode(t)
		node.samples = 2
		w := node.call(http.MethodGet, "/containers/{id}/stats", "")
		if got := strings.Count(w.Body.String(), "\n"); got != 2 {
			t.Errorf("%d samples, want 2: %s", got, w.Body)
		}
	})
}
