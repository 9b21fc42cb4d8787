package metrics

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/cgroups/v3"

	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/usage"
	"github.com/muster/muster/worker/meter"
	"github.com/muster/muster/worker/stats"
)

const manyTasks = 500

// BenchmarkScrape500Tasks measures a complete scrape: handshake, collection, encoding and gzip.
func BenchmarkScrape500Tasks(b *testing.B) {
	e := start(b, Config{TokenFile: write(b, token)}, newBusySampler(b).Running)
	const scrapes = 5
	for b.Loop() {
		var took time.Duration
		before := processorTime()
		for range scrapes {
			time.Sleep(time.Second) // otherwise the last measurements are reused
			started := time.Now()
			body, err := e.scrape(token, nil)
			took += time.Since(started)
			if n := strings.Count(body, "\nmuster_task_pids"); err != nil || n != manyTasks {
				b.Fatalf("%d tasks, %v", n, err)
			}
		}
		b.ReportMetric(took.Seconds()*1000/scrapes, "ms/scrape")
		b.ReportMetric((processorTime()-before).Seconds()*1000/scrapes, "cpu-ms/scrape")
	}
}

// BenchmarkSample500Tasks measures the cost of keeping the usage history of 500 tasks.
func BenchmarkSample500Tasks(b *testing.B) {
	sampler := newBusySampler(b)
	once, cancel := context.WithCancel(b.Context())
	cancel()
	const rounds = 5
	for b.Loop() {
		before := processorTime()
		for range rounds {
			time.Sleep(time.Second)
			_ = sampler.Run(once)
		}
		b.ReportMetric(100*float64(processorTime()-before)/float64(rounds*usage.Period), "%core")
	}
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// newBusySampler returns a sampler for a set of tasks. Each task is a process with real cgroups and its own
// network namespace.
func newBusySampler(b *testing.B) *stats.Sampler {
	b.Helper()
	needs.Root(b, "cgroups")
	parent := fmt.Sprint("/muster-bench-", os.Getpid())
	for _, dir := range makeCgroup(b, parent) {
		if cgroups.Mode() == cgroups.Unified {
			must(b, os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+cpu +memory +io +pids"), 0))
		}
	}
	var tasks []*clusterpb.Task
	for i := range manyTasks {
		id := fmt.Sprintf("%025d", i)
		dirs := makeCgroup(b, parent+"/"+id)
		cmd := exec.CommandContext(b.Context(), "sleep", "600")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		must(b, cmd.Start())
		b.Cleanup(func() { _ = cmd.Wait() }) // it was killed
		for _, dir := range dirs {
			must(b, os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(cmd.Process.Pid)), 0))
		}
		tasks = append(tasks, &clusterpb.Task{Id: id, ServiceName: fmt.Sprint("service-", i/10), Slot: uint32(i%10 + 1), Status: &clusterpb.TaskStatus{
			State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{{State: pod.Running, Pid: uint32(cmd.Process.Pid)}},
		}})
	}
	sampler := stats.New(stats.Config{
		NodeName: "node1", Meter: meter.New(parent), Log: slog.Default(),
		Tasks: func(yield func(*clusterpb.Task, *clusterpb.TaskStatus) bool) {
			for _, t := range tasks {
				yield(t, t.GetStatus())
			}
		},
	})
	if n := len(sampler.Running()); n != manyTasks {
		b.Fatalf("%d tasks are measured", n)
	}
	return sampler
}

// makeCgroup creates a cgroup in each hierarchy that is read, and removes it when the benchmark
// ends.
func makeCgroup(b *testing.B, cgroup string) (dirs []string) {
	b.Helper()
	hierarchies := []string{"cpu", "cpuacct", "memory", "blkio", "pids"}
	if cgroups.Mode() == cgroups.Unified {
		hierarchies = []string{""}
	}
	for _, h := range hierarchies {
		dir := filepath.Join("/sys/fs/cgroup", h, cgroup)
		must(b, os.MkdirAll(dir, 0o755))
		b.Cleanup(func() { must(b, os.RemoveAll(dir)) })
		dirs = append(dirs, dir)
	}
	return dirs
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
