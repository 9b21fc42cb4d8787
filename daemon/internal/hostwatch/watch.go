// Package hostwatch reports the resources of the host that are running out. DESIGN.md has the thresholds.
package hostwatch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/host/diskspace"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// Period is the interval between measurements.
	Period = 20 * time.Second
	// scanPeriod is the interval between scans of all processes.
	scanPeriod = 5 * time.Minute
)

// Watch measures the host's resources.
type Watch struct {
	Proc                                 procfs.FS // at ProcDir
	ProcDir, CgroupDir, RunDir, StateDir string
	Parent                               cgroup.Parent
	MemoryReserve                        int64
	Containerd                           func() (pid int)
	Describe                             func(ctx context.Context, containerID string) string

	alarms  map[string]alarm // by key
	inotify inotifyScan
}

// gauge is one measurement of a resource. A limit of 0 means that the resource is unlimited or cannot be measured.
type gauge struct {
	cause         whypb.Cause
	key, resource string
	// The resource is running out if free is below low, and exhausted if free is at most floor.
	limit, free, low, floor int64
	weigh                   func(procfs.Proc) int64 // the use of one process; may be nil
}

// The levels of a resource.
const ample, runningOut, exhausted = 0, 1, 2

// level returns the level that follows before. Each level ends only at a margin from its threshold.
func (g gauge) level(before int) int {
	switch {
	case g.limit <= 0:
	case g.free <= g.floor, before == exhausted && g.free <= g.floor+(g.low-g.floor)/4:
		return exhausted
	case g.free < g.low, before != ample && g.free < g.low+g.low/4:
		return runningOut
	}
	return ample
}

// alarm is a crossed threshold. It is kept for scanPeriod, because its text needs a scan and a change is a raft write.
type alarm struct {
	level int
	since time.Time
	err   *finding.Error
}

// Check returns a *finding.Error for each resource that is running out. Calls must not overlap.
func (w *Watch) Check(ctx context.Context) (err error) {
	alarms := make(map[string]alarm)
	for _, g := range w.measure() {
		a := w.alarms[g.key]
		now := g.level(a.level)
		if now == ample {
			continue
		}
		if now != a.level || time.Since(a.since) >= scanPeriod {
			a = alarm{now, time.Now(), &finding.Error{Cause: g.cause, Key: g.key, Evidence: finding.Harm, Text: "out of " + g.resource}}
			if now == runningOut {
				a.err.Evidence = finding.StillWorks
				a.err.Text = "running " + a.err.Text
			}
			if g.weigh != nil {
				a.err.Text += w.largestUser(ctx, g)
			}
		}
		alarms[g.key] = a
		err = errors.Join(err, a.err)
	}
	w.alarms = alarms
	return err
}

func (w *Watch) measure() []gauge {
	const run, pids = whypb.Cause_CAUSE_RUN_DIRECTORY_PRESSURE, whypb.Cause_CAUSE_PID_PRESSURE
	const reservedPIDs = 300 // the kernel does not allocate them again
	u := diskspace.MeasureRunDir(w.RunDir, w.StateDir)
	threads := number(w.ProcDir+"/loadavg", 4)
	return append(append(w.cgroupPIDs(), w.inotifyGauges()...),
		gauge{run, "space", "space for " + w.RunDir, u.Size, u.Available, u.Reserve(0), diskspace.RunFloor, nil},
		gauge{run, "inodes", "inodes for " + w.RunDir, u.Inodes, u.FreeInodes, u.InodeReserve(), diskspace.RunInodeFloor, nil},
		table(whypb.Cause_CAUSE_CONNTRACK_PRESSURE, "connection tracking entries", "net.netfilter.nf_conntrack_max",
			w.sysctl(conntrack+"count"), w.sysctl(conntrack+"max"), w.socketCounter()),
		table(pids, "process IDs", "kernel.pid_max", threads+reservedPIDs, w.sysctl("kernel/pid_max"), threadsOf),
		table(pids, "threads", "kernel.threads-max", threads, w.sysctl("kernel/threads-max"), threadsOf),
		table(whypb.Cause_CAUSE_OPEN_FILE_PRESSURE, "open files", "fs.file-max", w.sysctl("fs/file-nr"), number(w.ProcDir+"/sys/fs/file-nr", 2), filesOf),
		w.descriptors("the daemon", os.Getpid()), w.descriptors("containerd", w.Containerd()), w.memory())
}

// table returns the gauge of a kernel table whose size is a setting.
func table(cause whypb.Cause, entries, setting string, used, limit int64, weigh func(procfs.Proc) int64) gauge {
	return gauge{cause, setting, fmt.Sprintf("%s (%s is %d)", entries, setting, limit), limit, limit - used, limit / 5, limit / 100, weigh}
}

// memory ignores stalls while memory is ample, because a container that thrashes within its own limit causes them too.
func (w *Watch) memory() gauge {
	h := cgroup.HostMemory(w.ProcDir)
	g := gauge{whypb.Cause_CAUSE_MEMORY_PRESSURE, "memory", "memory", h.Total, h.Available, w.MemoryReserve + h.DefaultReserve()/2, h.DefaultReserve() / 4, memoryOf}
	if stalls, _ := w.Proc.PSIStatsForResource("memory"); stalls.Full != nil && stalls.Full.Avg60 >= 10 {
		g.floor = g.low
	}
	return g
}

// cgroupPIDs measures the cgroups of the containers and of the daemon.
func (w *Watch) cgroupPIDs() (list []gauge) {
	self, _ := w.Proc.Proc(os.Getpid()) // without it, the path is empty
	for _, path := range []string{w.Parent.Dir(), cgroupOf(self)} {
		for _, dir := range []string{filepath.Join(w.CgroupDir, path), filepath.Join(w.CgroupDir, "pids", path)} {
			list = append(list, table(whypb.Cause_CAUSE_PID_PRESSURE, "process IDs", dir+"/pids.max", number(dir+"/pids.current", 0), number(dir+"/pids.max", 0),
				func(p procfs.Proc) (n int64) {
					if strings.HasPrefix(cgroupOf(p)+"/", strings.TrimSuffix(path, "/")+"/") {
						n = threadsOf(p)
					}
					return n
				}))
		}
	}
	return list
}

// descriptors measures a process against its own limit.
func (w *Watch) descriptors(name string, pid int) gauge {
	var limit unix.Rlimit
	p, err := w.Proc.Proc(pid)
	if err != nil || unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &limit) != nil {
		return gauge{}
	}
	used, err := p.FileDescriptorsLen()
	if errors.Is(err, unix.EMFILE) && pid == os.Getpid() {
		used = int(limit.Cur)
	}
	return table(whypb.Cause_CAUSE_OPEN_FILE_PRESSURE, "file descriptors", "LimitNOFILE of "+name, int64(used), int64(limit.Cur), nil)
}

const conntrack = "net/netfilter/nf_conntrack_"

// RaiseConntrackMax raises a small connection tracking table and its hash table. It returns false until the module is
// loaded. Outside the initial network namespace, the settings are read-only.
func (w *Watch) RaiseConntrackMax() (loaded bool) {
	current, want := w.sysctl(conntrack+"max"), min(cgroup.HostMemory(w.ProcDir).Total>>13, 1<<18)
	for _, name := range []string{conntrack + "max", conntrack + "buckets"} {
		if current > 0 && current < want && w.sysctl(name) < want {
			_ = os.WriteFile(w.ProcDir+"/sys/"+name, fmt.Append(nil, want), 0) // Check reports a table that fills up
		}
	}
	return current > 0
}

func (w *Watch) sysctl(path string) int64 { return number(w.ProcDir+"/sys/"+path, 0) }

// number returns field i of a file whose separators are spaces or slashes, or 0 if it is not a number.
func number(path string, i int) (n int64) {
	content, _ := os.ReadFile(path)
	if fields := strings.Fields(strings.ReplaceAll(string(content), "/", " ")); i < len(fields) {
		n, _ = strconv.ParseInt(fields[i], 10, 64)
	}
	return n
}
