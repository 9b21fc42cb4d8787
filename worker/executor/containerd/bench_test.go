package containerd_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/oci"

	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// concurrentStarts is the number of tasks started concurrently.
	concurrentStarts = 20
	// benchRounds is the number of rounds per variant, for 100 containers in total.
	benchRounds = 5
)

// BenchmarkStart compares how many containers are created and started per second on one containerd. It measures three
// variants: the executor, containerd's client with the same OCI spec, and the client with its default spec, which has
// no seccomp profile and no logs. The client starts four containers at a time; more concurrency does not help on two
// cores. The variants alternate so that other load on the host affects them equally.
//
//	go test -run - -bench Start -benchtime 1x ./worker/executor/containerd
func BenchmarkStart(b *testing.B) {
	n := startNode(b)
	n.busybox(b, box)
	same := n.sameSpec(b)
	for b.Loop() {
		var ours, alike, lean time.Duration
		for range benchRounds {
			ours += n.startWithExecutor(b)
			alike += n.startWithClient(b, same)
			lean += n.startWithClient(b, n.leanSpec)
		}
		rate := func(d time.Duration) float64 { return benchRounds * concurrentStarts / d.Seconds() }
		b.ReportMetric(rate(ours), "muster/s")
		b.ReportMetric(rate(alike), "same-spec/s")
		b.ReportMetric(rate(lean), "lean-spec/s")
		b.ReportMetric(100*rate(ours)/rate(alike), "%same")
		b.ReportMetric(100*rate(ours)/rate(lean), "%lean")
	}
}

// startWithExecutor returns how long the executor takes to prepare and start the tasks.
func (n *node) startWithExecutor(b *testing.B) time.Duration {
	b.Helper()
	tasks := make([]*clusterpb.Task, concurrentStarts)
	for i := range tasks {
		tasks[i] = task(box, "exec sleep 1000")
	}
	start := time.Now()
	var wg sync.WaitGroup
	for _, one := range tasks {
		wg.Go(func() {
			if err := n.Prepare(b.Context(), executor.Request{Task: one}, func(string) {}); err != nil {
				b.Errorf("prepare: %v", err)
				return
			}
			if _, err := n.Start(b.Context(), one); err != nil {
				b.Errorf("start: %v", err)
			}
		})
	}
	wg.Wait()
	took := time.Since(start)
	for _, one := range tasks {
		wg.Go(func() {
			if err := n.Remove(b.Context(), one.GetId()); err != nil {
				b.Errorf("remove: %v", err)
			}
		})
	}
	wg.Wait()
	return took
}

// leanSpec returns the default spec of containerd's client.
func (n *node) leanSpec(img client.Image) client.NewContainerOpts {
	return client.WithNewSpec(oci.WithImageConfig(img), oci.WithProcessArgs("/bin/sleep", "1000"),
		func(_ context.Context, _ oci.Client, created *containers.Container, s *oci.Spec) error {
			s.Linux.CgroupsPath = n.cgroup + "/" + created.ID
			return nil
		})
}

// sameSpec returns the spec that the executor generates.
func (n *node) sameSpec(b *testing.B) func(client.Image) client.NewContainerOpts {
	b.Helper()
	one := task(box, "exec sleep 1000")
	if err := n.Prepare(b.Context(), executor.Request{Task: one}, func(string) {}); err != nil {
		b.Fatal(err)
	}
	created, err := n.client.LoadContainer(b.Context(), one.GetId())
	if err != nil {
		b.Fatal(err)
	}
	spec, err := created.Spec(namespaces.WithNamespace(b.Context(), containerd.Namespace))
	if err != nil {
		b.Fatal(err)
	}
	return func(client.Image) client.NewContainerOpts {
		return func(ctx context.Context, c *client.Client, created *containers.Container) error {
			own := *spec
			linux := *spec.Linux
			linux.CgroupsPath = n.cgroup + "/" + created.ID
			own.Linux = &linux
			return client.WithSpec(&own)(ctx, c, created)
		}
	}
}

// startWithClient starts the same number of containers with containerd's own client.
func (n *node) startWithClient(b *testing.B, spec func(client.Image) client.NewContainerOpts) time.Duration {
	b.Helper()
	ctx := namespaces.WithNamespace(b.Context(), containerd.Namespace)
	img, err := n.client.GetImage(ctx, "docker.io/library/"+box)
	if err != nil {
		b.Fatal(err)
	}
	slots := make(chan struct{}, 4)
	var mu sync.Mutex
	var undo []func()
	start := time.Now()
	var wg sync.WaitGroup
	for range concurrentStarts {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			key := id.New()
			c, err := n.client.NewContainer(ctx, key, client.WithNewSnapshot(key, img), spec(img))
			if err != nil {
				b.Errorf("bare: %v", err)
				return
			}
			t, err := c.NewTask(ctx, cio.NullIO)
			if err == nil {
				err = t.Start(ctx)
			}
			if err != nil {
				b.Errorf("bare: %v", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			undo = append(undo, func() {
				_, errTask := t.Delete(ctx, client.WithProcessKill)
				if err := c.Delete(ctx, client.WithSnapshotCleanup); err != nil || errTask != nil {
					b.Errorf("bare: delete: %v, %v", err, errTask)
				}
			})
		})
	}
	wg.Wait()
	took := time.Since(start)
	for _, f := range undo {
		wg.Go(f)
	}
	wg.Wait()
	return took
}
