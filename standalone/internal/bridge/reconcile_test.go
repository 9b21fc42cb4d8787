package bridge

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/dns/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// fakeCluster has one attachable network, "mesh". It records the calls that change something.
type fakeCluster struct {
	want *atomic.Pointer[ingress.Want]

	mu       sync.Mutex
	calls    []string
	failures []error // the results of the next calls of Put
}

func meshNetwork() *clusterpb.Network {
	return &clusterpb.Network{Id: "meshid", Spec: &clusterpb.NetworkSpec{Name: "mesh"}, Subnets: []string{"10.9.0.0/24"}}
}

func (f *fakeCluster) record(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
}

// take returns the calls since the previous take.
func (f *fakeCluster) take() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	calls := strings.Join(f.calls, ", ")
	f.calls = nil
	return calls
}

func (*fakeCluster) Find(_ context.Context, ref string) (*clusterpb.Network, error) {
	if ref != "mesh" {
		return nil, errdefs.ErrNotFound
	}
	return meshNetwork(), nil
}

func (f *fakeCluster) Put(_ context.Context, e *clusterpb.NodeEndpoint) ([]string, error) {
	f.record("put %s %v", e.GetNames()[0], e.GetAddresses())
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.failures) > 0 {
		err := f.failures[0]
		f.failures = f.failures[1:]
		return nil, err
	}
	f.want.Store(&ingress.Want{Tasks: []ingress.Task{{ID: e.GetId()}}})
	return []string{"10.9.0.7"}, nil
}

func (f *fakeCluster) Plug(_ context.Context, t ingress.Task) error {
	f.record("plug %s %v", t.Device, t.Attachments[0].Addrs)
	return nil
}

func (f *fakeCluster) Release(context.Context, string) error {
	f.record("release")
	f.want.Store(&ingress.Want{})
	return nil
}

func (f *fakeCluster) Disconnect(_ context.Context, containerID, networkID string) error {
	f.record("disconnect %s from %s", containerID, networkID)
	return nil
}

func TestEndpointsAreReconciledAfterARestart(t *testing.T) {
	e := &endpoint{
		id: strings.Repeat("e", 64), addrs: []netip.Prefix{netip.MustParsePrefix("10.9.0.7/24")},
		request: request{network: overlayNetwork(meshNetwork()), iface: "eth0"},
	}
	web := map[string]*sandbox{"webid": {id: "webid", name: "web", endpoints: []*endpoint{e, {request: request{network: &network{id: "local"}}}}}}
	stored, absent := &ingress.Want{Tasks: []ingress.Task{{ID: e.id}}}, &ingress.Want{Tasks: []ingress.Task{{ID: "task"}}}
	const put, plug, disconnect = "put web [10.9.0.7], ", "plug eth0 [10.9.0.7]", "disconnect webid from meshid"
	for name, tt := range map[string]struct {
		cluster            *ingress.Want
		sandboxes, pending map[string]*sandbox
		failures           []error
		want               string
	}{
		"only in the cluster": {cluster: stored, want: "release"},
		"a task":              {cluster: absent},
		"being attached":      {cluster: stored, pending: web},
		"being changed":       {cluster: absent, sandboxes: web, pending: web},
		"in both":             {cluster: stored, sandboxes: web, want: plug},
		"only in a sandbox":   {cluster: absent, sandboxes: web, want: put + plug},
		"no quorum at first":  {cluster: absent, sandboxes: web, failures: []error{errdefs.ErrUnavailable}, want: put + put + plug},
		"address taken":       {cluster: absent, sandboxes: web, failures: []error{errdefs.ErrAlreadyExists}, want: put + disconnect},
		"no state yet":        {sandboxes: web},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := &fakeCluster{want: new(atomic.Pointer[ingress.Want]), failures: tt.failures}
			cluster.want.Store(tt.cluster)
			m, err := New(Config{StateDir: t.TempDir(), Cluster: cluster.want.Load, Overlays: cluster, Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			m.sandboxes, m.pending = tt.sandboxes, tt.pending
			go m.Connector.run(t.Context())
			time.Sleep(time.Minute)
			if got := cluster.take(); got != tt.want {
				t.Errorf("%s: got %q, want %q", name, got, tt.want)
			}
			if !strings.HasSuffix(tt.want, plug) {
				return
			}
			m.Connector.Changed()
			synctest.Wait()
			m.Connector.Leave(t.Context())
			if got := cluster.take(); got != disconnect {
				t.Errorf("%s: got %q after a change and a leave, want only %q", name, got, disconnect)
			}
		})
	}
}

func TestContainerInANetworkOfTheCluster(t *testing.T) {
	inLab(t, func(l *lab) {
		cluster := &fakeCluster{want: &l.cluster, failures: []error{errdefs.ErrUnavailable}}
		l.stop()
		l.overlays = cluster
		l.cluster.Store(&ingress.Want{Tasks: []ingress.Task{{ID: strings.Repeat("e", 64)}}})
		l.startDaemon()
		l.eventually("the release of a stray endpoint", func() bool { return len(l.cluster.Load().Tasks) == 0 && cluster.take() == "release" })

		web := container("web", ports{{Target: 80, Published: 8080}}, "mesh")
		web.Spec.Endpoints[0].Addresses = []string{"10.9.0.7"}
		_, err := l.m.Attach(l.Context(), web)
		expectError(t, err, errdefs.ErrUnavailable, "could not attach to network mesh")
		expectEqual(t, "without a quorum", cluster.take(), "put web [10.9.0.7], release")
		_, err = l.m.Attach(l.Context(), container("", nil, "mesh"))
		expectError(t, err, errdefs.ErrInvalidArgument, "a build needs a bridge network")

		l.start(web)
		expectEqual(t, "start", cluster.take(), "put web [10.9.0.7], plug eth0 [10.9.0.7]")
		expectEqual(t, "address", addrOf(web), "10.9.0.7")
		expectEqual(t, "gateway", web.GetNetwork().GetGateway().GetNetworkName(), "muster_gwbridge")

		l.stop()
		l.startDaemon(names.Standalone)
		l.must(l.m.Restore(l.Context(), []*standalonepb.Container{web}))
		l.eventually("the repair", func() bool { return cluster.take() == "plug eth0 [10.9.0.7]" })
		l.expect(call{"through the gateway network", l.peer, "tcp", hostAddr + ":8080", "web " + peerAddr})

		web.Name = "renamed"
		l.attach(web)
		expectEqual(t, "rename", cluster.take(), "put renamed [10.9.0.7]")
		web.Spec.Endpoints = append(web.Spec.Endpoints, &standalonepb.EndpointSpec{Network: "bridge"})
		l.attach(web)
		expectEqual(t, "gateway next to a bridge", web.GetNetwork().GetGateway(), nil)
		l.must(l.m.Detach(l.Context(), web.GetId()))
		expectEqual(t, "stop", cluster.take(), "release")
		expectEqual(t, "events", l.eventsOf(web), "connect overlay mesh, connect bridge bridge, disconnect overlay mesh, disconnect bridge bridge")
	})
}

// containerEvents collects the action, the driver and the network of each event about a container.
type containerEvents struct {
	eventStream
	id string
}

func (s *containerEvents) Send(r *standalonepb.WatchNodeEventsResponse) error {
	for _, e := range r.GetEvents() {
		if e.GetAttributes()["container"] == s.id {
			s.lines = append(s.lines, e.GetAction()+" "+e.GetAttributes()["type"]+" "+e.GetName())
		}
	}
	return nil
}

func (l *lab) eventsOf(c *standalonepb.Container) string {
	stream := &containerEvents{id: c.GetId()}
	l.must(l.events.WatchNodeEvents(&standalonepb.WatchNodeEventsRequest{Since: &timestamppb.Timestamp{}, Until: timestamppb.Now()}, stream))
	return strings.Join(stream.lines, ", ")
}
