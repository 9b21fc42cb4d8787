package cluster

import (
	"sync"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// nodeMemory is the memory of every node, in bytes.
const nodeMemory = 64 << 30

// Usage is a task's resource usage, all attributed to its main container.
type Usage struct {
	// Cores is the CPU usage in cores: 0.5 is half a core.
	Cores       float64
	MemoryBytes uint64
	// Received and Sent are in bytes per second.
	Received, Sent float64
}

// SetUsage calls [Meter.Set] on every node.
func SetUsage(c *Cluster, serviceOrTask string, u Usage) {
	for _, n := range c.Nodes {
		n.Meter.Set(serviceOrTask, u)
	}
}

// Meter provides the usage counters of a node's tasks. Usage is zero unless a test sets it. The
// zero value is usable.
type Meter struct {
	mu      sync.Mutex
	changes []usageChange // oldest first
}

type usageChange struct {
	Usage
	of string
	at time.Time
}

// Set sets the resource usage of tasks from now on. serviceOrTask is a task ID, or a service name to
// select all tasks of that service.
func (m *Meter) Set(serviceOrTask string, u Usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changes = append(m.changes, usageChange{u, serviceOrTask, time.Now()})
}

// total returns a task's cumulative CPU and network usage since it was created, and its current memory usage.
func (m *Meter) total(t *clusterpb.Task) (sum Usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var last Usage
	for _, c := range m.changes {
		if c.of != t.GetId() && c.of != t.GetServiceName() {
			continue
		}
		seconds := min(time.Since(c.at), time.Since(t.GetCreatedAt().AsTime())).Seconds()
		sum.Cores += (c.Cores - last.Cores) * seconds
		sum.Received += (c.Received - last.Received) * seconds
		sum.Sent += (c.Sent - last.Sent) * seconds
		sum.MemoryBytes, last = c.MemoryBytes, c.Usage
	}
	return sum
}

// Container implements stats.Meter.
func (m *Meter) Container(t *clusterpb.Task, i int) (*statspb.Sample, error) {
	if i > 0 {
		return &statspb.Sample{Pids: 1}, nil
	}
	sum := m.total(t)
	return &statspb.Sample{CpuNanos: uint64(sum.Cores*1e9 + 0.5), MemoryBytes: sum.MemoryBytes, Pids: 1}, nil
}

// Network implements stats.Meter.
func (m *Meter) Network(t *clusterpb.Task, _ uint32) (*statspb.Sample, error) {
	sum := m.total(t)
	return &statspb.Sample{ReceivedBytes: uint64(sum.Received + 0.5), SentBytes: uint64(sum.Sent + 0.5)}, nil
}

// NodeMemory implements stats.Meter.
func (*Meter) NodeMemory() int64 { return nodeMemory }
