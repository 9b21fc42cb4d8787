package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/cgroup"
	whypb "github.com/muster/muster/proto/why/v1"
)

// A round examines vitalsBatch containers in turn, and the suspects. It reads at most maxProcesses processes of each.
// A process or a file system is reported after stallTime without progress.
const vitalsBatch, maxProcesses, stallTime = 4, 4, 15 * time.Second

// vitals is the state of one container. mounts is nil until its spec has been read.
type vitals struct {
	round     int
	isSuspect bool
	stalls    Stalls
	mounts    []*mountProbe
}

// WatchVitals returns a check for running containers whose processes, shims or mounts have stopped working.
func WatchVitals(x *Executor, describe func(ctx context.Context, id string) string) func(context.Context) error {
	known, round := make(map[string]*vitals), 0
	return func(ctx context.Context) (err error) {
		old, root := known, filepath.Dir(string(cgroup.FreezerOf(x.host.cgroups, "", x.host.Unified)))
		known, round = make(map[string]*vitals), round+1
		for _, id := range cgroup.Parent(x.cfg.CgroupParent).IDs(root) {
			known[id] = cmp.Or(old[id], &vitals{})
		}
		due := slices.SortedFunc(maps.Keys(known), func(a, b string) int { return known[a].round - known[b].round })
		for _, id := range slices.Sorted(maps.Keys(known)) { // a new order of the findings would be a raft write
			if c := known[id]; c.isSuspect || slices.Contains(due[:min(len(due), vitalsBatch)], id) {
				c.round = round
				if cause, text := c.examine(x.inNamespace(ctx), x, id); text != "" {
					err = errors.Join(err, &finding.Error{Cause: cause, Key: id, Text: describe(ctx, id) + ": " + text})
				}
			}
		}
		return err
	}
}

func (c *vitals) examine(ctx context.Context, x *Executor, id string) (cause whypb.Cause, text string) {
	var pids []string
	// A container that is paused, or frozen for a snapshot, is not stuck.
	if f := string(x.freezer(id)); slices.Contains([]string{"0\n", "THAWED\n"}, readFile(f)) {
		pids = strings.Fields(readFile(filepath.Join(filepath.Dir(f), "cgroup.procs")))
	}
	cause, text = whypb.Cause_CAUSE_PROCESS_STUCK, c.stalls.Check(pids[:min(len(pids), maxProcesses)]...)
	c.isSuspect = len(c.stalls) > 0
	dir := filepath.Join(x.host.cgroups, map[bool]string{false: "pids"}[x.host.Unified], x.cgroup(id))
	if limit := readFile(dir + "/pids.max"); len(pids) > 0 && limit != "" && limit != "max\n" && limit == readFile(dir+"/pids.current") {
		cause, text, c.isSuspect = whypb.Cause_CAUSE_PID_PRESSURE, "it has reached its limit of "+strings.TrimSpace(limit)+" processes", true
	}
	if c.mounts == nil {
		c.mounts = writableMounts(ctx, x, id)
	}
	for _, m := range c.mounts {
		if m.check(); m.failure != "" {
			cause, text = whypb.Cause_CAUSE_MOUNT_FAILING, "the mounted path "+m.path+" "+m.failure
		}
		c.isSuspect = c.isSuspect || m.failure != "" || m.pending != nil
	}
	return cause, text
}

// Stalls records since when processes have been stopped by a signal, or blocked in the kernel. A process that only waits
// for a CPU is neither. The keys include the counts of context switches, so any progress starts a new entry.
type Stalls map[string]time.Time

// Check describes a stuck process among pids and their shims, or returns "".
func (s *Stalls) Check(pids ...string) (stuck string) {
	old := *s
	*s = make(Stalls)
	for i := 0; i < len(pids); i++ {
		status := readFile("/proc/" + pids[i] + "/status")
		field := func(name string) string {
			_, rest, _ := strings.Cut("\n"+status, "\n"+name+":\t")
			value, _, _ := strings.Cut(rest, "\n")
			return value
		}
		isMain := strings.HasPrefix(readFile("/proc/"+field("PPid")+"/comm"), "containerd-shim")
		if isMain {
			pids = append(slices.Clip(pids), field("PPid"))
		}
		mayBeJob := !isMain && strings.Contains(field("NSpid"), "\t") && len(pids) > 1 // that a shell has suspended
		if state := field("State"); state == "D (disk sleep)" || state == "T (stopped)" && !mayBeJob {
			key := pids[i] + " " + field("voluntary_ctxt_switches") + " " + field("nonvoluntary_ctxt_switches")
			if (*s)[key] = cmp.Or(old[key], time.Now()); time.Since((*s)[key]) >= stallTime {
				stuck = fmt.Sprintf("process %s (%+q) remains in the state %s", pids[i], field("Name"), state)
			}
		}
	}
	return stuck
}

// writableMounts returns the sources of a container's writable bind mounts, or nil if its spec cannot be read.
func writableMounts(ctx context.Context, x *Executor, id string) []*mountProbe {
	s, err := storedSpec(ctx, x, id)
	if err != nil {
		return nil
	}
	mounts := []*mountProbe{}
	for _, m := range s.Mounts {
		if m.Type == "bind" && !slices.Contains(m.Options, "ro") && !strings.HasPrefix(m.Source, x.cfg.RunDir+"/") {
			mounts = append(mounts, &mountProbe{path: m.Source, stateDir: x.cfg.StateDir})
		}
	}
	return mounts
}

// mountProbe watches the file system of a path, unless it is that of the state directory, which has its own checks.
type mountProbe struct {
	path, stateDir, failure string
	pending                 chan string // the result of a probe that has not returned
	since                   time.Time
	wasWritable             bool // only the probe uses it
}

// check updates the failure. It does not wait for a file system that hangs.
func (m *mountProbe) check() {
	if m.pending == nil {
		m.pending, m.since = make(chan string, 1), time.Now()
		go func(done chan<- string) { done <- m.probe() }(m.pending)
	}
	select {
	case m.failure = <-m.pending:
		m.pending = nil
	case <-time.After(100 * time.Millisecond):
		if time.Since(m.since) >= stallTime {
			m.failure = "does not respond"
		}
	}
}

func (m *mountProbe) probe() (failure string) {
	var fs unix.Statfs_t
	switch err := unix.Statfs(m.path, &fs); {
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EINTR): // the container may still have access
	case err != nil:
		failure = "is not accessible: " + err.Error()
	case fs.Flags&unix.ST_RDONLY != 0 && m.wasWritable:
		failure = "has become read-only"
	case fs.Flags&unix.ST_RDONLY == 0 && fs.Blocks > 0 && fs.Bavail == 0:
		failure = "is full"
	}
	m.wasWritable = m.wasWritable || fs.Blocks > 0 && fs.Flags&unix.ST_RDONLY == 0
	var own, other unix.Stat_t
	if failure != "" && unix.Stat(m.path, &own) == nil && unix.Stat(m.stateDir, &other) == nil && own.Dev == other.Dev {
		return ""
	}
	return failure
}
