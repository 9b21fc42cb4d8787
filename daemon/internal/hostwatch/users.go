package hostwatch

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"
)

// largestUser names the container or program that has the largest part of a resource, if that is at least a fifth.
func (w *Watch) largestUser(ctx context.Context, g gauge) string {
	type user struct{ container, program string }
	var top user
	use := make(map[user]int64)
	all, _ := w.Proc.AllProcs() // without them, no user is named
	for _, p := range all {
		u := user{container: w.Parent.ContainerOf(cgroupOf(p))}
		if u.container == "" {
			u.program, _ = p.Comm() // a process that has exited has no weight
		}
		use[u] += g.weigh(p)
		if use[u] > use[top] {
			top = u
		}
	}
	switch {
	case top == user{} || use[top] < (g.limit-g.free)/5:
		return ""
	case top.container != "":
		return "; the largest user is " + w.Describe(ctx, top.container)
	}
	return "; the largest user is the process " + strconv.Quote(top.program)
}

// cgroupOf returns the cgroup of a process in the hierarchy with the pids controller.
func cgroupOf(p procfs.Proc) (path string) {
	groups, _ := p.Cgroups()
	for _, g := range groups {
		if slices.Contains(g.Controllers, "pids") || g.HierarchyID == 0 && path == "" {
			path = g.Path
		}
	}
	return path
}

func memoryOf(p procfs.Proc) int64 {
	status, _ := p.NewStatus()
	return int64(status.RssAnon)
}

func threadsOf(p procfs.Proc) int64 {
	stat, _ := p.Stat()
	return int64(stat.NumThreads)
}

func filesOf(p procfs.Proc) int64 {
	n, _ := p.FileDescriptorsLen()
	return int64(n)
}

// socketCounter attributes the sockets of each network namespace, except the host's, to its first process.
func (w *Watch) socketCounter() func(procfs.Proc) int64 {
	own, _ := os.Readlink(w.ProcDir + "/self/ns/net")
	seen := map[string]bool{own: true}
	return func(p procfs.Proc) (n int64) {
		const tcp, timeWait, udp = 5, 9, 16 // fields of sockstat
		file := fmt.Sprint(w.ProcDir, "/", p.PID, "/net/sockstat")
		if netns, _ := os.Readlink(fmt.Sprint(w.ProcDir, "/", p.PID, "/ns/net")); !seen[netns] {
			seen[netns] = true
			n = number(file, tcp) + number(file, timeWait) + number(file, udp)
		}
		return n
	}
}
