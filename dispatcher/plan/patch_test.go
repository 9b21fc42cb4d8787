package plan

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/dispatch/meshpatch"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/raftstore/state"
)

// checkPatches checks that the node expands the patched form of a delta to the delta.
func (n *node) checkPatches(t testing.TB, next *Set, want *dispatchpb.Assignments) {
	t.Helper()
	a := decode(t, next.PatchResponse(n.base, want))
	a.Settings = cmp.Or(a.GetSettings(), n.base.settings)
	var errs []error
	for _, p := range a.GetPeers() {
		errs = append(errs, meshpatch.ExpandPeer(n.peers[p.GetId()], p))
	}
	for _, p := range a.GetPorts() {
		errs = append(errs, meshpatch.ExpandPort(n.ports[port.Of(p)], p))
	}
	for _, s := range a.GetServices() {
		errs = append(errs, meshpatch.ExpandService(n.services[[2]string{s.GetServiceId(), s.GetNetworkId()}], s))
	}
	for _, h := range a.GetHosts() {
		errs = append(errs, meshpatch.ExpandHost(n.base.mesh.hosts.Get(h.GetName()), h))
	}
	if err := errors.Join(errs...); err != nil || !proto.Equal(a, want) {
		t.Fatalf("expanded to %v, %v; want %v", a, err, want)
	}
}

// The service has a port, a route and a network. The number of networks in the settings grows with its replicas.
func TestMessageSizeFollowsTheChange(t *testing.T) {
	sizeAt := func(replicas int) int {
		w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"))...)
		w.setRoutes("web", &clusterpb.Route{Host: "example.org", Port: 80})
		start := func(i int) {
			id := fmt.Sprint("t", i)
			addresses := attached(fmt.Sprint("10.0.0.", i+1), fmt.Sprint("x0=10.1.0.", i+1))
			w.apply(addTask(id, "web", 80), state.AssignTask(id, "n2", addresses), taskIs(id, lifecycle.Running))
		}
		for i := range replicas {
			w.apply(addNetwork(fmt.Sprint("x", i), fmt.Sprintf("10.1.%d.0/24", i)))
			start(i)
		}
		old := w.plan.Set("n1")
		w.apply(taskIs("t5", lifecycle.Failed))
		start(250)
		next := w.plan.Refresh(old)
		a, _ := next.Since(old)
		if len(a.GetPeers()) != 1 || len(a.GetPorts()) != 1 || len(a.GetServices()) != 1 || len(a.GetHosts()) != 1 {
			t.Fatalf("sent %v, want one entry of each kind", a)
		}
		size := len(bytes.Join(encodeParts(t, next.PatchResponse(old, a)), nil))
		t.Logf("%d replicas: %d bytes, and %d without patches", replicas, size, proto.Size(next.Response(old, a)))
		if step := w.step.MeshBytes(true); step == 0 || step > size {
			t.Errorf("the last step reports %d of the %d bytes", step, size)
		}
		return size
	}
	if small, large := sizeAt(10), sizeAt(200); large > small*5/4 {
		t.Errorf("replacing a task takes %d bytes with 10 replicas, but %d with 200", small, large)
	}
}
