// Package stall detects processes and file systems that have stopped working. It polls, so calls must not overlap.
package stall

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// limit is how long a process or a file system must make no progress before that is reported.
const limit = 15 * time.Second

// Processes detects processes that are stopped by a signal, or blocked in the kernel. A process that only waits for a
// CPU is neither. The zero value is ready to use.
type Processes struct {
	since map[string]time.Time // by process and its counts of context switches
}

// Check describes a stuck process among pids and their shims. isSuspect is set if one may be stuck.
func (p *Processes) Check(pids []int) (stuck string, isSuspect bool) {
	old := p.since
	p.since = make(map[string]time.Time)
	observe := func(s status, mayStop bool) {
		how := map[string]string{"D": "blocked in the kernel", "T": "stopped by a signal"}[s.state]
		if how == "" || s.state == "T" && mayStop {
			return
		}
		_, switches, _ := strings.Cut(read(s.pid, "status"), "voluntary_ctxt_switches")
		key := fmt.Sprint(s.pid, switches)
		if p.since[key] = cmp.Or(old[key], time.Now()); time.Since(p.since[key]) >= limit {
			stuck = cmp.Or(stuck, fmt.Sprintf("process %d (%s) is %s", s.pid, s.name, how))
		}
	}
	seen := make(map[int]status)
	for _, pid := range pids {
		seen[pid] = statusOf(pid)
	}
	for _, pid := range pids {
		parent, ok := seen[seen[pid].parent]
		if !ok {
			parent = statusOf(seen[pid].parent)
		}
		isMain := strings.HasPrefix(parent.name, "containerd-shim")
		if isMain {
			observe(parent, false)
		}
		observe(seen[pid], !isMain && len(pids) > 1) // a shell may suspend its jobs
	}
	return stuck, len(p.since) > 0
}

type status struct {
	pid, parent int
	name, state string
}

func statusOf(pid int) status {
	s, stat := status{pid: pid}, read(pid, "stat")
	if from, to := strings.IndexByte(stat, '('), strings.LastIndexByte(stat, ')'); from >= 0 && to > from {
		s.name = strings.Trim(strconv.QuoteToASCII(stat[from+1:to]), `"`) // the process chooses it
		_, _ = fmt.Sscan(stat[to+1:], &s.state, &s.parent)
	}
	return s
}

func read(pid int, name string) string {
	raw, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name)) // the process may have exited
	return string(raw)
}

// Mount detects that the file system of a path hangs, fails, is full, or has become read-only.
type Mount struct {
	Path string

	pending             chan probed // of the probe that has not returned
	since               time.Time
	failure             string
	wasWritable, ignore bool
}

type probed struct {
	fs        unix.Statfs_t
	isWatched bool
	err       error
}

// Check describes the failure, without waiting for a file system that hangs. It ignores the file system of the directory
// watched, which has its own checks. isSuspect is set if there may be a failure.
func (m *Mount) Check(watched string) (failure string, isSuspect bool) {
	const timeout = 100 * time.Millisecond
	if m.ignore {
		return "", false
	}
	if m.pending == nil {
		done := make(chan probed, 1)
		m.pending, m.since = done, time.Now()
		go func() { done <- probe(m.Path, watched) }()
	}
	select {
	case p := <-m.pending:
		m.pending, m.ignore, m.failure = nil, p.isWatched, m.diagnose(p)
	case <-time.After(timeout):
		if time.Since(m.since) >= limit {
			m.failure = "does not respond"
		}
	}
	return m.failure, m.failure != "" || m.pending != nil
}

func probe(path, watched string) (p probed) {
	var own, other unix.Stat_t
	p.err = unix.Statfs(path, &p.fs)
	p.isWatched = p.err == nil && unix.Stat(path, &own) == nil && unix.Stat(watched, &other) == nil && own.Dev == other.Dev
	return p
}

func (m *Mount) diagnose(p probed) string {
	switch {
	case p.isWatched, errors.Is(p.err, unix.ENOENT), errors.Is(p.err, unix.EACCES), errors.Is(p.err, unix.EINTR):
		return "" // the container may still have access
	case p.err != nil:
		return "fails: " + p.err.Error()
	case p.fs.Flags&unix.ST_RDONLY != 0:
		return map[bool]string{true: "has become read-only"}[m.wasWritable]
	}
	m.wasWritable = true
	if p.fs.Blocks > 0 && p.fs.Bavail == 0 || p.fs.Files > 0 && p.fs.Ffree == 0 && p.fs.Type != unix.FUSE_SUPER_MAGIC {
		return "is full"
	}
	return ""
}
