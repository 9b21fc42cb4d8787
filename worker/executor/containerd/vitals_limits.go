package containerd

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/host/stall"
)

const (
	// oomGap is the longest time between two OOM kills that count as repeated.
	oomGap = 30 * time.Second
	// oomRetention is how long a single OOM kill is reported.
	oomRetention = 5 * time.Minute
	// throttledSpan and the interval before the first sample add up to the 30 s after which throttling is reported.
	throttledSpan = 20 * time.Second
	// thrashRate is the number of major page faults per second from which a container at its memory limit thrashes.
	thrashRate = 200
)

// limitUsage is a container's use of its limits. The counters only grow.
type limitUsage struct {
	at                       time.Time
	isAtPIDLimit, lacksFiles bool
	failedForks, oomKills    int64
	memoryLimitHits, pageIns int64
	cpuUsed, cpuThrottled    time.Duration
	// isServer is called only for a container that is starved of CPU, because it reads all of its sockets.
	isServer func() bool
}

// readUsage reads a container's cgroup, and the open files of some of its processes.
func readUsage(h host, group string, pids []int) limitUsage {
	read := func(file string) string {
		controller, _, _ := strings.Cut(file, ".")
		if h.Unified {
			controller = ""
		}
		return readFile(filepath.Join(h.cgroups, controller, group, file))
	}
	number := func(file string) int64 {
		n, _ := strconv.ParseInt(strings.TrimSpace(read(file)), 10, 64) // 0 for "max", and without the controller
		return n
	}
	u := limitUsage{at: time.Now(), pageIns: cgroup.Field(read("memory.stat"), "pgmajfault")}
	if limit := number("pids.max"); limit > 0 {
		u.isAtPIDLimit = number("pids.current") >= limit
		u.failedForks = cgroup.Field(read("pids.events"), "max")
	}
	u.isServer = func() bool { return hasListener(pids[0]) }
	cpu := read("cpu.stat")
	if h.Unified {
		u.cpuUsed = time.Duration(cgroup.Field(cpu, "usage_usec")) * time.Microsecond
		u.cpuThrottled = time.Duration(cgroup.Field(cpu, "throttled_usec")) * time.Microsecond
		events := read("memory.events")
		u.oomKills = cgroup.Field(events, "oom_kill")
		u.memoryLimitHits = cgroup.Field(events, "max")
	} else {
		u.cpuUsed = time.Duration(number("cpuacct.usage"))
		u.cpuThrottled = time.Duration(cgroup.Field(cpu, "throttled_time"))
		u.oomKills = cgroup.Field(read("memory.oom_control"), "oom_kill")
		u.memoryLimitHits = number("memory.failcnt") + number("memory.memsw.failcnt")
	}
	for _, pid := range pids {
		u.lacksFiles = u.lacksFiles || isAtFileLimit(pid)
	}
	return u
}

// hasListener reports whether the network namespace of a process has a TCP listener on all addresses.
func hasListener(pid int) bool {
	const listenState = "0A"
	table := "/proc/" + strconv.Itoa(pid) + "/net/tcp"
	for line := range strings.Lines(readFile(table) + readFile(table+"6")) {
		fields := strings.Fields(line)
		if len(fields) > 3 && fields[3] == listenState && strings.HasPrefix(strings.TrimLeft(fields[1], "0"), ":") {
			return true
		}
	}
	return false
}

func isAtFileLimit(pid int) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	var limit int // procfs would match a regular expression against every limit
	_, limits, _ := strings.Cut(readFile("/proc/"+strconv.Itoa(pid)+"/limits"), "Max open files")
	_, _ = fmt.Sscan(limits, &limit)
	open, _ := p.FileDescriptorsLen()
	isSandboxed := limit <= 3 // such a process has given up opening files
	return !isSandboxed && open >= limit
}

// isStarvedOfCPU reports whether a server was throttled for most of an interval, and ran for less than a tenth of
// that time. The kernel sums the throttled time over all CPUs. It is capped at the interval, so that a job with many
// threads under an ordinary limit does not count. Nor does a background job: it is throttled on purpose.
func isStarvedOfCPU(last, now limitUsage) bool {
	interval := now.at.Sub(last.at)
	used := now.cpuUsed - last.cpuUsed
	throttled := min(now.cpuThrottled-last.cpuThrottled, interval)
	return used > 0 && throttled > interval/2 && used < throttled/10 && now.isServer()
}

// limitWatch detects a container that stays at one of its limits.
type limitWatch struct {
	last                        limitUsage
	pids, files, oom, thrashing finding.Episode
	throttled, recentOOM        finding.Episode
	// reached is the limit that the last check has described.
	reached limitFlags
	// evidence is Harm while the kernel keeps killing processes.
	evidence finding.Evidence
}

// limitFlags are the flags that raise one limit.
type limitFlags struct{ service, container string }

// startAtZero makes the first check count all events, as is right for a container that has just started.
func (w *limitWatch) startAtZero() { w.last = limitUsage{at: time.Now()} }

func (w *limitWatch) isSuspect() bool {
	return w.pids.IsOpen() || w.files.IsOpen() || w.oom.IsOpen() || w.thrashing.IsOpen() || w.throttled.IsOpen() || w.recentOOM.IsOpen()
}

// check describes a limit that the container keeps reaching, or returns "".
func (w *limitWatch) check(now limitUsage) (text string) {
	last := w.last
	if last.at.IsZero() {
		last = now
	}
	w.last, w.evidence = now, 0
	memory := limitFlags{"--limit-memory SIZE", "--memory SIZE"}
	if w.throttled.Observe(isStarvedOfCPU(last, now), throttledSpan, 0) {
		text = "its CPU limit throttles it to less than a tenth of the time that it needs"
		w.reached = limitFlags{"--limit-cpu N", "--cpus N"}
	}
	if w.recentOOM.Observe(now.oomKills > last.oomKills, 0, oomRetention) {
		text = "the kernel has recently killed one of its processes for lack of memory, and the container is still running"
		w.reached = memory
	}
	pagesHeavily := float64(now.pageIns-last.pageIns) > thrashRate*now.at.Sub(last.at).Seconds()
	if w.thrashing.Observe(pagesHeavily && now.memoryLimitHits > last.memoryLimitHits, stall.Timeout, 0) {
		text = "it stays at its memory limit, and keeps reading pages from disk"
		w.reached = memory
	}
	if w.oom.Observe(now.oomKills > last.oomKills, stall.Timeout, oomGap) {
		text = "the kernel keeps killing its processes for lack of memory"
		w.reached, w.evidence = memory, finding.Harm
	}
	if w.files.Observe(now.lacksFiles, stall.Timeout, 0) {
		text = "a process stays at its limit of open files"
		w.reached = limitFlags{"--ulimit-add nofile=N", "--ulimit nofile=N"}
	}
	if w.pids.Observe(now.isAtPIDLimit || now.failedForks > last.failedForks, stall.Timeout, 0) {
		text = "it stays at its limit of processes and threads"
		w.reached = limitFlags{"--limit-pids N", "--pids-limit N"}
	}
	return text
}
