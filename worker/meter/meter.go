// Package meter reads container resource usage from the kernel: cgroups v1 or v2, and a task's
// network devices.
//
// The package directly reads the few files that a sample needs. containerd's cgroups library reads about forty files
// per container, which would take 2.6 % of a core for 500 tasks. Querying containerd takes twice as much CPU time, and
// fails while containerd hangs.
package meter

import (
	"path/filepath"
	"strconv"
	"strings"

	"github.com/containerd/cgroups/v3"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/cgroup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// Meter measures the containers on this host. It implements stats.Meter.
type Meter struct {
	cgroups, proc string // mount points
	unified       bool
	parent        cgroup.Parent
}

// New returns a meter of containers whose cgroups are below parent, which is a path or a systemd slice.
func New(parent string) Meter {
	return Meter{cgroups: "/sys/fs/cgroup", proc: "/proc", unified: cgroups.Mode() == cgroups.Unified, parent: cgroup.Parent(parent)}
}

// Container measures container i of a task. Values whose controller is missing are 0. It returns
// fs.ErrNotExist if the container has no cgroup.
func (m Meter) Container(t *clusterpb.Task, i int) (*statspb.Sample, error) {
	id := pod.ContainerID(t.GetId(), pod.At(t.GetSpec(), i).GetName())
	path := m.parent.Locate(m.cgroups, id).Path(id)
	if m.unified {
		return readV2(filepath.Join(m.cgroups, path))
	}
	return readV1(m.cgroups, path)
}

// Network measures the network interface that attaches a task to the node. pid is a process of the task.
// Other interfaces are ignored: loopback is not network traffic, and tunnels that the task creates would
// count traffic twice.
func (m Meter) Network(_ *clusterpb.Task, pid uint32) (*statspb.Sample, error) {
	var r reader
	s := new(statspb.Sample)
	for line := range strings.Lines(r.required(filepath.Join(m.proc, strconv.Itoa(int(pid)), "net/dev"))) {
		counters, ok := strings.CutPrefix(strings.TrimSpace(line), "eth0:")
		if !ok {
			continue
		}
		// Each direction has eight columns. The first two are bytes and packets.
		if f := strings.Fields(counters); len(f) >= 10 {
			s.ReceivedBytes, s.ReceivedPackets, s.SentBytes, s.SentPackets = r.number(f[0]), r.number(f[1]), r.number(f[8]), r.number(f[9])
		}
	}
	return s, r.err
}

// NodeMemory returns the host's total memory in bytes.
func (Meter) NodeMemory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // it fails only for a bad pointer
	return int64(info.Totalram) * int64(info.Unit)
}
