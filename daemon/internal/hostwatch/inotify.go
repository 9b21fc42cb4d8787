package hostwatch

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	whypb "github.com/muster/muster/proto/why/v1"
)

// inotifyUse is a number of inotify instances (index 0) and watches (index 1). The kernel has no counter for them.
type inotifyUse [2]int64

// inotifyScan is the result of reading the descriptors of processes.
type inotifyScan struct {
	at, fullAt   time.Time
	limits, most inotifyUse // most is the use of the user who has the most
	denied       [2]bool    // to the daemon's user
	byPID        map[int]inotifyUse
}

// inotifyGauges scans at every second measurement. It rarely scans the processes of the daemon's own user, whose
// exhaustion a probe detects, unless a limit or a denial has changed, or a finding has to end.
func (w *Watch) inotifyGauges() (list []gauge) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err == nil {
		_, err = unix.InotifyAddWatch(fd, "/", unix.IN_DELETE_SELF)
		_ = unix.Close(fd)
	}
	s := &w.inotify
	denied := [2]bool{errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENOSPC)}
	limits := inotifyUse{w.sysctl("fs/inotify/max_user_instances"), w.sysctl("fs/inotify/max_user_watches")}
	if changed := limits != s.limits || denied != s.denied; changed || time.Since(s.at) > Period*3/2 {
		reported := w.alarms["fs.inotify.max_user_instances"].level+w.alarms["fs.inotify.max_user_watches"].level != ample
		s.at, s.limits, s.denied = time.Now(), limits, denied
		if changed || reported || time.Since(s.fullAt) >= scanPeriod {
			s.fullAt = s.at
			s.byPID = nil
		}
		w.scanInotify(s)
	}
	for i, name := range []string{"instances", "watches"} {
		if denied[i] {
			s.most[i] = limits[i]
		}
		list = append(list, table(whypb.Cause_CAUSE_INOTIFY_PRESSURE, "inotify "+name, "fs.inotify.max_user_"+name, s.most[i], limits[i],
			func(p procfs.Proc) int64 { return s.byPID[p.PID][i] }))
	}
	return list
}

// scanInotify keeps the previous results for the processes of the daemon's user.
func (w *Watch) scanInotify(s *inotifyScan) {
	self := uint32(os.Geteuid())
	previous := s.byPID
	byUID := make(map[uint32]inotifyUse)
	s.byPID, s.most = make(map[int]inotifyUse), inotifyUse{}
	all, _ := w.Proc.AllProcs() // without them, only a denial is reported
	for _, p := range all {
		var dir unix.Stat_t // its owner is the effective user
		if unix.Stat(fmt.Sprint(w.ProcDir, "/", p.PID), &dir) != nil {
			continue
		}
		use, known := previous[p.PID]
		if !known || dir.Uid != self {
			use = w.inotifyOf(p)
		}
		sum := inotifyUse{byUID[dir.Uid][0] + use[0], byUID[dir.Uid][1] + use[1]}
		s.byPID[p.PID] = use
		byUID[dir.Uid] = sum
		s.most = inotifyUse{max(s.most[0], sum[0]), max(s.most[1], sum[1])}
	}
}

func (w *Watch) inotifyOf(p procfs.Proc) (use inotifyUse) {
	fds, _ := p.FileDescriptors() // a process that has exited has none
	for _, fd := range fds {
		if target, _ := os.Readlink(fmt.Sprint(w.ProcDir, "/", p.PID, "/fd/", fd)); target != "anon_inode:inotify" {
			continue
		}
		stat, _ := p.Stat()
		if order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(stat.PPID), uintptr(p.PID), 0, fd, fd, 0); errno == 0 && order == 0 {
			continue // shared with the parent
		}
		info, _ := os.ReadFile(fmt.Sprint(w.ProcDir, "/", p.PID, "/fdinfo/", fd))
		use = inotifyUse{use[0] + 1, use[1] + int64(bytes.Count(info, []byte("\ninotify wd:")))}
	}
	return use
}
