package containerio

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/standalone/internal/engine"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/volumes"
)

// fakeRuntime runs one container, which exits when it receives a signal.
type fakeRuntime struct {
	engine.Runtime
	signals   chan syscall.Signal
	errFreeze error
}

func (*fakeRuntime) Image(context.Context, string, string) (*images.Image, error) {
	return new(images.Image), nil
}

func (*fakeRuntime) CheckLimits(context.Context, *standalonepb.Spec) []string   { return nil }
func (*fakeRuntime) Create(context.Context, containerd.Container) error         { return nil }
func (*fakeRuntime) Load(context.Context, containerd.Container) (uint32, error) { return 7, nil }
func (*fakeRuntime) Run(context.Context, string) (uint32, error)                { return 7, nil }
func (f *fakeRuntime) Freeze(context.Context, string) error                     { return f.errFreeze }
func (*fakeRuntime) Thaw(context.Context, string) error                         { return nil }
func (*fakeRuntime) Reap(context.Context, string) error                         { return nil }
func (*fakeRuntime) Remove(context.Context, string) error                       { return nil }
func (*fakeRuntime) RemoveLogs(func(string) bool) error                         { return nil }

func (*fakeRuntime) WatchOOM(ctx context.Context, _ func(string)) error {
	<-ctx.Done()
	return ctx.Err()
}

func (f *fakeRuntime) Kill(_ context.Context, _ string, sig syscall.Signal) error {
	f.signals <- sig
	return nil
}

func (f *fakeRuntime) Wait(ctx context.Context, _ string) (containerd.Exit, error) {
	select {
	case sig := <-f.signals:
		return containerd.Exit{Exit: executor.Exit{Code: 128 + int32(sig)}, At: time.Now()}, nil
	case <-ctx.Done():
		return containerd.Exit{}, ctx.Err()
	}
}

type noNetworks struct{ engine.Networks }

func (noNetworks) Restore(context.Context, []*standalonepb.Container) error { return nil }

// rig is an engine with one container, which has not started yet.
type rig struct {
	*testing.T
	all     Containers
	api     engine.Server
	runtime *fakeRuntime
	id      string
	demands atomic.Int32
}

func newRig(t *testing.T, edits ...func(*standalonepb.Spec)) *rig {
	t.Helper()
	r := &rig{T: t, runtime: &fakeRuntime{signals: make(chan syscall.Signal, 1)}}
	demand := func(context.Context) (func(), error) {
		r.demands.Add(1)
		return func() { r.demands.Add(-1) }, nil
	}
	e, err := engine.New(engine.Config{
		Dir: t.TempDir(), Runtime: r.runtime, Networks: noNetworks{}, Users: volumes.New(t.TempDir()).Users,
		Demand: demand, Log: slog.New(slog.DiscardHandler),
	})
	r.must(err)
	r.all, r.api = Containers{Engine: e, RunDir: t.TempDir(), Demand: demand}, engine.Server{Engine: e}
	var wg sync.WaitGroup
	wg.Go(func() { _ = e.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	r.id = r.create(edits...)
	return r
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) create(edits ...func(*standalonepb.Spec)) string {
	r.Helper()
	s := &standalonepb.Spec{
		Task:        &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "app", Command: []string{"cat"}, Stdin: true}}},
		NetworkMode: standalonepb.Spec_NETWORK_MODE_NONE,
	}
	for _, edit := range edits {
		edit(s)
	}
	resp, err := r.api.CreateContainer(r.Context(), &standalonepb.CreateContainerRequest{Spec: s})
	r.must(err)
	return resp.GetContainerId()
}

func (r *rig) start() {
	r.Helper()
	_, err := r.api.StartContainer(r.Context(), &standalonepb.StartContainerRequest{ContainerId: r.id})
	r.must(err)
}

func (r *rig) remove(ctx context.Context) error {
	_, err := r.api.RemoveContainer(ctx, &standalonepb.RemoveContainerRequest{ContainerId: r.id})
	return err
}

func (r *rig) get(id string) *standalonepb.Container {
	r.Helper()
	c, err := r.all.Get(id)
	r.must(err)
	return c
}
