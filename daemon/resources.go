package daemon

import (
	"cmp"
	"context"
	"fmt"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/daemon/internal/hostwatch"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/wait"
)

func newHostWatch(r *runtime) *hostwatch.Watch {
	proc, _ := procfs.NewDefaultFS() // without it, nothing is measured
	return &hostwatch.Watch{
		Proc: proc, ProcDir: "/proc", CgroupDir: "/sys/fs/cgroup", RunDir: r.cfg.RunDir, StateDir: r.cfg.StateDir, Parent: cgroup.Parent(r.cfg.CgroupParent),
		MemoryReserve: max(0, cmp.Or(r.cfg.MemoryReserve, cgroup.HostMemory("/proc").DefaultReserve())), Containerd: r.pid,
		Describe: r.describeContainer,
	}
}

// describeContainer names a task or a standalone container in a message.
func (r *runtime) describeContainer(ctx context.Context, id string) string {
	return r.victim(ctx, id).String()
}

// victimKey returns the key of a finding about a container.
func (r *runtime) victimKey(ctx context.Context, id string) string { return r.victim(ctx, id).Key() }

func (r *runtime) victim(ctx context.Context, id string) finding.Victim {
	for _, c := range r.standalone.List() {
		if c.GetId() == id {
			return finding.Victim{Kind: finding.VictimContainer, Name: c.GetName()}
		}
	}
	c, _ := r.client.ContainerService().Get(ctx, id) // containerd may be starved
	return finding.Victim{TaskID: fmt.Sprintf("%.12s", id), Name: cmp.Or(c.Labels["io.muster.service"], "SERVICE")}
}

// tuneHost keeps the containers' common memory limit current until ctx is done. It raises nf_conntrack_max only once,
// so that an administrator's later change remains.
func (r *runtime) tuneHost(ctx context.Context) error {
	w := r.hostWatch
	var raised, failed bool
	for running := true; running; running = wait.Sleep(ctx, wait.UntilTick(hostwatch.Period)) {
		if !raised {
			raised = w.RaiseConntrackMax()
		}
		err := cgroup.NewTree(w.CgroupDir, w.Parent).Reserve(ctx, w.MemoryReserve, w.ProcDir)
		if err != nil && !failed {
			r.log.WarnContext(ctx, "cannot limit the memory of all containers", "err", err)
		}
		failed = err != nil
	}
	return nil
}
