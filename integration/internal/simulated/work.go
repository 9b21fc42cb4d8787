package simulated

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/integration/nodes"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
)

// deployment is a service whose tasks are starting.
type deployment struct {
	created time.Time
	missing int
	done    chan struct{}
}

// Deploy creates services, at most inFlight at a time, and waits until the managers have recorded all tasks as running.
// It returns the tasks' start latencies, sorted. Each is measured from the creation of the service until the task was
// running. edit may be nil.
func (c *Cluster) Deploy(services, replicas, inFlight int, edit func(*clusterpb.ServiceSpec)) []time.Duration {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(c.tb.Context(), max(timeout, time.Duration(services*replicas)*3*time.Millisecond))
	defer cancel()
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(inFlight)
	specs := make([]*clusterpb.ServiceSpec, services)
	for i := range specs {
		s := &clusterpb.ServiceSpec{
			Name: "app-" + id.Short(id.New()),
			Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: uint32(replicas)}},
			Task: &clusterpb.TaskSpec{
				Containers:   []*clusterpb.ContainerSpec{{Image: imageName + "@" + imageDigest}},
				Reservations: &clusterpb.Resources{NanoCpus: 1e8, MemoryBytes: 128 << 20},
			},
		}
		if edit != nil {
			edit(s)
		}
		specs[i] = s
	}
	for _, s := range specs {
		all.Go(func() error { return c.deploy(ctx, s, replicas) })
	}
	c.must(all.Wait())
	c.mu.Lock()
	defer c.mu.Unlock()
	took := c.latencies
	c.latencies = nil
	slices.Sort(took)
	return took
}

// Expose gives a service a port in the routing mesh and a new network. Pass it to Deploy.
func (c *Cluster) Expose(s *clusterpb.ServiceSpec) {
	c.tb.Helper()
	const defaultSubnet = 250 // addresses
	network := &clusterpb.NetworkSpec{Name: s.GetName()}
	if s.GetReplicated().GetReplicas() > defaultSubnet {
		network.Subnets = []*clusterpb.SubnetSpec{{Subnet: fmt.Sprintf("172.%d.0.0/16", 20+c.largeSubnets)}}
		c.largeSubnets++
	}
	_, err := c.api.Networks().CreateNetwork(c.tb.Context(), &controlpb.CreateNetworkRequest{Spec: network})
	c.must(err)
	s.Task.Networks = []*clusterpb.AttachmentSpec{{Network: s.GetName()}}
	s.Ports = []*clusterpb.Port{{Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS, Target: 80}}
}

func (c *Cluster) deploy(ctx context.Context, s *clusterpb.ServiceSpec, tasks int) error {
	d := &deployment{created: time.Now(), missing: tasks, done: make(chan struct{})}
	c.mu.Lock()
	c.deploying[s.GetName()] = d
	c.mu.Unlock()
	_, err := c.api.Services().CreateService(ctx, &controlpb.CreateServiceRequest{Spec: s, Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_NEVER})
	if err != nil || tasks == 0 {
		return err
	}
	select {
	case <-d.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for service %s: %w", s.GetName(), ctx.Err())
	}
}

// recordRunning counts one running task for each entry of services.
func (c *Cluster) recordRunning(services []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running += len(services)
	for _, name := range services {
		if d := c.deploying[name]; d.missing > 0 {
			c.latencies = append(c.latencies, time.Since(d.created))
			if d.missing--; d.missing == 0 {
				close(d.done)
			}
		}
	}
}

func (c *Cluster) recordReplacement(t *clusterpb.Task) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.GetStatus().GetState() == lifecycle.Assigned {
		c.placed[t.GetId()] = t.GetStatus().GetAppliedAt().AsTime()
	}
}

// Started returns how many task starts the managers have recorded.
func (c *Cluster) Started() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running
}

// TasksPerWorker returns the number of running tasks on each live worker.
func (c *Cluster) TasksPerWorker() (counts []int) {
	for _, n := range c.workers {
		n.mu.Lock()
		counts = append(counts, len(n.running))
		n.mu.Unlock()
	}
	return counts
}

// Leader returns the manager that is the leader.
func (c *Cluster) Leader() *nodes.Node {
	c.tb.Helper()
	name := strings.TrimSpace(c.manager.MustMuster("node", "ls", "--filter", "role=manager", "--format", `{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}`))
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *nodes.Node) bool { return n.Name == name })]
}

// KillLeader kills the leader's daemon. It returns the time until a write succeeds, and until every worker has a new
// session and its assignments.
func (c *Cluster) KillLeader() (write, sessions time.Duration) {
	c.tb.Helper()
	i := slices.Index(c.Nodes, c.Leader())
	c.connect(c.Nodes[(i+1)%len(c.Nodes)])
	daemon, err := c.Nodes[i].Process("muster", "daemon")
	c.must(err)
	before, start := c.Sessions.Load(), time.Now()
	c.must(syscall.Kill(daemon.PID, syscall.SIGKILL))
	c.Deploy(1, 0, 1, nil)
	write = time.Since(start)
	c.await("new sessions", 20*time.Millisecond, func() bool { return c.Sessions.Load()-before >= int64(len(c.workers)) })
	c.awaitSessions(c.workers)
	return write, time.Since(start)
}

// KillWorkers kills workers and waits until their tasks run elsewhere. "detected" is the time until the last worker was
// marked down. The other two results are measured from that point: "placed" until the last replacement was assigned,
// and "running" until the last replacement was running.
func (c *Cluster) KillWorkers(count int) (detected, placed, running time.Duration) {
	c.tb.Helper()
	want, start := c.Started(), time.Now()
	for i, tasks := range c.TasksPerWorker()[:count] {
		want += tasks
		c.workers[i].kill()
	}
	c.workers = c.workers[count:]
	c.await("the replacements to run", 20*time.Millisecond, func() bool { return c.Started() >= want })
	running = time.Since(start)
	for _, n := range c.list() {
		if _, worker := c.byID.Load(n.GetId()); worker && lifecycle.Down(n) {
			detected = max(detected, n.GetStatus().GetSince().AsTime().Sub(start))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range c.placed {
		placed = max(placed, at.Sub(start))
	}
	return detected, placed - detected, running - detected
}
