package hostwatch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	whypb "github.com/muster/muster/proto/why/v1"
)

// largestUser names the container or program that has the largest part of a resource, if that is at least a fifth.
func (w *Watch) largestUser(ctx context.Context, g gauge) string {
	type user struct{ container, program string }
	use, top := make(map[user]int64), user{}
	all, _ := w.Proc.AllProcs() // without them, no user is named
	for _, p := range all {
		u := user{container: w.Parent.ContainerOf(cgroupOf(p))}
		if u.container == "" {
			u.program, _ = p.Comm() // a process that has exited has no weight
		}
		if use[u] += g.weigh(p); use[u] > use[top] {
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

func memoryOf(p procfs.Proc) int64  { status, _ := p.NewStatus(); return int64(status.RssAnon) }
func threadsOf(p procfs.Proc) int64 { stat, _ := p.Stat(); return int64(stat.NumThreads) }
func filesOf(p procfs.Proc) int64   { n, _ := p.FileDescriptorsLen(); return int64(n) }

// socketCounter attributes the sockets of each network namespace, except the host's, to its first process.
func (w *Watch) socketCounter() func(procfs.Proc) int64 {
	own, _ := os.Readlink(w.ProcDir + "/self/ns/net")
	seen := map[string]bool{own: true}
	return func(p procfs.Proc) (n int64) {
		const tcp, timeWait, udp = 5, 9, 16 // fields of sockstat
		file := fmt.Sprint(w.ProcDir, "/", p.PID, "/net/sockstat")
		if netns, _ := os.Readlink(fmt.Sprint(w.ProcDir, "/", p.PID, "/ns/net")); !seen[netns] {
			seen[netns], n = true, number(file, tcp)+number(file, timeWait)+number(file, udp)
		}
		return n
	}
}

// inotifyScan is the use of inotify instances (index 0) and watches (index 1). The kernel has no counter for them.
type inotifyScan struct {
	at           time.Time
	limits, used [2]int64 // of the user who has the most
	denied       [2]bool  // to the daemon's user
	byPID        map[int][2]int64
}

// inotifyGauges scans all processes rarely, unless a limit or a denial has changed, or a finding has to end.
func (w *Watch) inotifyGauges() (list []gauge) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err == nil {
		_, err = unix.InotifyAddWatch(fd, "/", unix.IN_DELETE_SELF)
		_ = unix.Close(fd)
	}
	s, denied := &w.inotify, [2]bool{errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENOSPC)}
	limits := [2]int64{w.sysctl("fs/inotify/max_user_instances"), w.sysctl("fs/inotify/max_user_watches")}
	reported := w.alarms["fs.inotify.max_user_instances"].level+w.alarms["fs.inotify.max_user_watches"].level != ample
	if age := time.Since(s.at); limits != s.limits || denied != s.denied || age >= scanPeriod || reported && age >= 2*Period {
		*s = inotifyScan{at: time.Now(), limits: limits, denied: denied, byPID: make(map[int][2]int64)}
		w.scanInotify(s)
	}
	for i, name := range []string{"instances", "watches"} {
		if denied[i] {
			s.used[i] = limits[i]
		}
		list = append(list, table(whypb.Cause_CAUSE_INOTIFY_PRESSURE, "inotify "+name, "fs.inotify.max_user_"+name, s.used[i], limits[i],
			func(p procfs.Proc) int64 { return s.byPID[p.PID][i] }))
	}
	return list
}

func (w *Watch) scanInotify(s *inotifyScan) {
	byUID := make(map[uint64][2]int64)
	all, _ := w.Proc.AllProcs() // without them, only a denial is reported
	for _, p := range all {
		fds, _ := p.FileDescriptors() // a process that has exited has none
		for _, fd := range fds {
			if target, _ := os.Readlink(fmt.Sprint(w.ProcDir, "/", p.PID, "/fd/", fd)); target != "anon_inode:inotify" {
				continue
			}
			stat, _ := p.Stat()
			if order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(stat.PPID), uintptr(p.PID), 0, fd, fd, 0); errno == 0 && order == 0 {
				continue // shared with the parent
			}
			status, _ := p.NewStatus()
			info, _ := os.ReadFile(fmt.Sprint(w.ProcDir, "/", p.PID, "/fdinfo/", fd))
			watches, own, user := int64(bytes.Count(info, []byte("\ninotify wd:"))), s.byPID[p.PID], byUID[status.UIDs[1]]
			s.byPID[p.PID], byUID[status.UIDs[1]] = [2]int64{own[0] + 1, own[1] + watches}, [2]int64{user[0] + 1, user[1] + watches}
			s.used = [2]int64{max(s.used[0], user[0]+1), max(s.used[1], user[1]+watches)}
		}
	}
}
