package engine

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/nodeevents"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/volumes"
)

// host fakes the runtime, the networks and the volumes. It outlives an engine, as the kernel outlives a daemon.
type host struct {
	mu        sync.Mutex
	resources map[string]bool // "KIND ID"
	processes map[string]*process
	runs      map[string]containerd.Container // the last run of each container
	fail      map[string]error                // by method
	checkCode int32
	demands   int
}

type process struct {
	state containerd.Process
	exit  containerd.Exit
	done  chan struct{}
}

// set creates or deletes a resource, unless the method is set to fail.
func (h *host) set(method, resource string, exists bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fail[method] != nil {
		return h.fail[method]
	}
	if delete(h.resources, resource); exists {
		h.resources[resource] = true
	}
	return nil
}

func (h *host) with(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *host) setState(id string, state containerd.Process) error {
	h.with(func() { h.processes[id].state = state })
	return nil
}

func (h *host) exit(id string, code int32) {
	h.with(func() {
		if p := h.processes[id]; p != nil && p.state != containerd.ProcessExited {
			p.state, p.exit = containerd.ProcessExited, containerd.Exit{Exit: executor.Exit{Code: code}, At: time.Now()}
			close(p.done)
		}
	})
}

type fakeRuntime struct{ *host }

func (fakeRuntime) Image(_ context.Context, name, _ string) (*images.Image, error) {
	if name != "app" {
		return nil, fmt.Errorf("image %s: %w", name, errdefs.ErrNotFound)
	}
	img := &images.Image{Digest: digest.FromString(name)}
	img.Config.Cmd, img.Config.Volumes = []string{"serve"}, map[string]struct{}{"/data": {}}
	img.Config.ExposedPorts = map[string]struct{}{"80/tcp": {}}
	return img, nil
}

func (r fakeRuntime) Create(_ context.Context, c containerd.Container) error {
	_ = r.set("", "rootfs "+c.Task.GetId(), true)
	return r.set("Create", "", false)
}

func (r fakeRuntime) Load(_ context.Context, c containerd.Container) (uint32, error) {
	id := c.Task.GetId()
	if err := r.set("Load", "shim "+id, true); err != nil {
		return 0, err
	}
	r.with(func() {
		r.processes[id], r.runs[id] = &process{state: containerd.ProcessLoaded, done: make(chan struct{})}, c
	})
	return 7, nil
}

func (r fakeRuntime) Run(_ context.Context, id string) (uint32, error) {
	r.with(func() { r.processes[id].state = max(r.processes[id].state, containerd.ProcessRunning) })
	return 7, nil
}

func (r fakeRuntime) Exec(context.Context, string, []string) (code int32, _ string, _ error) {
	r.with(func() { code = r.checkCode })
	return code, "", nil
}

// Kill simulates a process that handles SIGINT and ignores all other signals that can be ignored.
func (r fakeRuntime) Kill(_ context.Context, id string, sig syscall.Signal) error {
	if sig == syscall.SIGKILL || sig == syscall.SIGINT {
		r.exit(id, 128+int32(sig))
	}
	return nil
}

func (r fakeRuntime) Wait(ctx context.Context, id string) (containerd.Exit, error) {
	var p *process
	if r.with(func() { p = r.processes[id] }); p == nil {
		return containerd.Exit{}, errdefs.ErrNotFound
	}
	if err := await(ctx, p.done); err != nil {
		return containerd.Exit{}, err
	}
	return p.exit, nil
}

func (r fakeRuntime) Reap(_ context.Context, id string) error {
	r.with(func() { delete(r.processes, id) })
	return r.set("Reap", "shim "+id, false)
}

func (r fakeRuntime) Processes(context.Context, []string) (map[string]containerd.Process, error) {
	states := make(map[string]containerd.Process)
	r.with(func() {
		for id, p := range r.processes {
			states[id] = p.state
		}
	})
	return states, nil
}

func (r fakeRuntime) Remove(_ context.Context, id string) error {
	return r.set("Remove", "rootfs "+id, false)
}

func (r fakeRuntime) Freeze(_ context.Context, id string) error {
	return r.setState(id, containerd.ProcessPaused)
}

func (r fakeRuntime) Thaw(_ context.Context, id string) error {
	return r.setState(id, containerd.ProcessRunning)
}

func (r fakeRuntime) Update(context.Context, containerd.Container) error {
	return r.set("Update", "", false)
}

func (fakeRuntime) WatchOOM(ctx context.Context, _ func(string)) error {
	<-ctx.Done()
	return ctx.Err()
}

func (fakeRuntime) WriteFiles(containerd.Container) error                    { return nil }
func (fakeRuntime) CheckLimits(context.Context, *standalonepb.Spec) []string { return nil }
func (fakeRuntime) FrozenFor(string) time.Duration                           { return 0 }
func (fakeRuntime) Adopt(string, *standalonepb.Runtime)                      {}
func (fakeRuntime) RemoveLogs(func(string) bool) error                       { return nil }

type fakeNetworks struct{ *host }

func (fakeNetworks) Check(_ context.Context, e *standalonepb.EndpointSpec) (string, error) {
	if e.GetNetwork() == "missing" {
		return "", fmt.Errorf("network missing: %w", errdefs.ErrNotFound)
	}
	return strings.TrimPrefix(e.GetNetwork(), "id-of-"), nil
}

func (n fakeNetworks) Attach(_ context.Context, c *standalonepb.Container) (*standalonepb.Sandbox, error) {
	box := &standalonepb.Sandbox{Ports: c.GetSpec().GetPorts()}
	for _, e := range c.GetSpec().GetEndpoints() {
		box.Endpoints = append(box.Endpoints, &standalonepb.Endpoint{NetworkName: e.GetNetwork(), Addresses: []string{"192.0.2.2/24"}})
	}
	return box, n.set("Attach", "netns "+c.GetId(), true)
}

func (n fakeNetworks) Detach(_ context.Context, id string) error {
	return n.set("Detach", "netns "+id, false)
}
func (fakeNetworks) Restore(context.Context, []*standalonepb.Container) error { return nil }
func (fakeNetworks) HostGateway() (netip.Addr, error)                         { return netip.ParseAddr("192.0.2.1") }

type fakeVolumes struct{ *host }

func (v fakeVolumes) Ensure(_ context.Context, s *clusterpb.VolumeSpec) (isNew bool, _ error) {
	v.with(func() { isNew = !v.resources["volume "+s.GetName()] })
	return isNew, v.set("Ensure", "volume "+s.GetName(), true)
}

func (v fakeVolumes) Remove(name string) error { return v.set("", "volume "+name, false) }

// rig runs an engine on a fake host.
type rig struct {
	*testing.T
	*host
	Server
	dir    string
	events *nodeevents.Log
	// halt stops the daemon.
	halt func()
}

// run runs a test with a fake clock.
func run(t *testing.T, f func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, dir: t.TempDir(), events: new(nodeevents.Log), host: &host{
			resources: map[string]bool{}, processes: map[string]*process{}, runs: map[string]containerd.Container{}, fail: map[string]error{},
		}}
		r.boot()
		defer func() { r.halt() }()
		f(r)
	})
}

// boot starts a daemon.
func (r *rig) boot() {
	r.demands = 0
	e, err := New(Config{
		Dir: r.dir, Runtime: fakeRuntime{r.host}, Networks: fakeNetworks{r.host}, Volumes: fakeVolumes{r.host}, Events: r.events,
		Log: slog.New(slog.DiscardHandler), Users: volumes.New(r.dir + "-volumes").Users,
		Demand: func(context.Context) (func(), error) {
			r.with(func() { r.demands++ })
			return func() { r.with(func() { r.demands-- }) }, nil
		},
	})
	r.must(err)
	ctx, cancel := context.WithCancel(r.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = e.Run(ctx) })
	r.Engine, r.halt = e, func() { cancel(); wg.Wait() }
	synctest.Wait()
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func newSpec(edits ...func(*standalonepb.Spec)) *standalonepb.Spec {
	s := &standalonepb.Spec{
		Task:      &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "app"}}},
		Endpoints: []*standalonepb.EndpointSpec{{Network: defaultBridge}},
	}
	for _, edit := range edits {
		edit(s)
	}
	return s
}

func (r *rig) create(name string, edits ...func(*standalonepb.Spec)) string {
	r.Helper()
	id, _, err := r.Engine.create(r.Context(), name, newSpec(edits...))
	r.must(err)
	return id
}

func (r *rig) start(id string) error {
	_, err := r.StartContainer(r.Context(), &standalonepb.StartContainerRequest{ContainerId: id})
	return err
}

func (r *rig) started(name string, edits ...func(*standalonepb.Spec)) string {
	r.Helper()
	id := r.create(name, edits...)
	r.must(r.start(id))
	return id
}

func (r *rig) stop(id string) {
	r.Helper()
	_, err := r.StopContainer(r.Context(), &standalonepb.StopContainerRequest{ContainerId: id})
	r.must(err)
}

// expect checks a container's state and exit code once the engine is idle.
func (r *rig) expect(id string, state standalonepb.State, code int32) *standalonepb.Container {
	r.Helper()
	synctest.Wait()
	c, err := r.Engine.Get(id)
	r.must(err)
	if c.GetState() != state || c.GetStatus().GetExitCode() != code {
		r.Fatalf("%s is %v with exit code %d, want %v with %d", c.GetName(), c.GetState(), c.GetStatus().GetExitCode(), state, code)
	}
	return c
}

// stream collects the messages of a server stream.
type stream[T any] struct {
	grpc.ServerStream
	ctx  context.Context
	sent []*T
}

func (s *stream[T]) Context() context.Context { return s.ctx }

func (s *stream[T]) Send(m *T) error {
	s.sent = append(s.sent, m)
	return nil
}

// expectEvents checks the actions of all events of a container.
func (r *rig) expectEvents(id string, want ...string) {
	r.Helper()
	synctest.Wait()
	s := &stream[standalonepb.WatchNodeEventsResponse]{ctx: r.Context()}
	r.must(r.events.WatchNodeEvents(&standalonepb.WatchNodeEventsRequest{Since: &timestamppb.Timestamp{}, Until: timestamppb.Now()}, s))
	var got []string
	for _, m := range s.sent {
		for _, e := range m.GetEvents() {
			if e.GetId() == id {
				got = append(got, e.GetAction())
			}
		}
	}
	if !slices.Equal(got, want) {
		r.Errorf("events are %q, want %q", got, want)
	}
}
