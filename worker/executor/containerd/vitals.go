package containerd

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	taskpb "github.com/containerd/containerd/api/types/task"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/host/stall"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// A round examines the suspects, and at least vitalsBatch containers in turn. Each has a turn within vitalsRounds.
	vitalsBatch, vitalsRounds = 4, 3
	// maxProcesses limits the processes that are examined in one container.
	maxProcesses = 4
)

// vitals is the state of the checks of one container.
type vitals struct {
	id     string
	round  int // of the last examination
	stalls stall.Watch
	limits limitWatch
	mounts []*mountProbe // nil until the spec has been read
	resolv resolvWatch
	frozen finding.Episode
	// snapshotTime is how long volume snapshots had frozen the container at the last examination.
	snapshotTime time.Duration
}

// WatchVitals returns a check for running containers that are stuck, are at a limit, have a failing mount, or have lost
// their name server. The result of describe is the key of a container's finding.
func WatchVitals(x *Executor, describe func(ctx context.Context, id string) string) func(context.Context) error {
	var known map[string]*vitals
	round := 0
	return func(ctx context.Context) error {
		round++
		root := filepath.Dir(string(cgroup.FreezerOf(x.host.cgroups, "", x.host.Unified)))
		current := make(map[string]*vitals)
		for _, id := range cgroup.Parent(x.cfg.CgroupParent).IDs(root) {
			current[id] = cmp.Or(known[id], &vitals{id: id})
			if known[id] == nil && round > 1 {
				current[id].limits.startAtZero()
			}
		}
		known = current
		markDue(known, round)
		var errs []error
		for _, id := range slices.Sorted(maps.Keys(known)) { // a new order of the findings would be a raft write
			if known[id].round != round {
				continue
			}
			if cause, text := known[id].examine(x.inNamespace(ctx), x); text != "" {
				name := describe(ctx, id)
				remedy := known[id].remedy(cause, finding.VictimOf(name))
				errs = append(errs, &finding.Error{Cause: cause, Key: name, Text: name + ": " + text, Remedy: remedy, Evidence: known[id].limits.evidence})
			}
		}
		return errors.Join(errs...)
	}
}

// markDue selects the containers to examine in a round, and sets their round to it.
func markDue(known map[string]*vitals, round int) {
	batch := max(vitalsBatch, (len(known)+vitalsRounds-1)/vitalsRounds)
	for i, c := range slices.SortedFunc(maps.Values(known), func(a, b *vitals) int { return a.round - b.round }) {
		if i < batch || c.isSuspect() {
			c.round = round
		}
	}
}

func (c *vitals) isSuspect() bool {
	return c.stalls.HasSuspects() || c.frozen.IsOpen() || c.limits.isSuspect() || c.resolv.isReplaced ||
		slices.ContainsFunc(c.mounts, (*mountProbe).isSuspect)
}

// examine returns the container's most specific symptom. The text is empty if there is none.
func (c *vitals) examine(ctx context.Context, x *Executor) (cause whypb.Cause, text string) {
	freezer := string(x.freezer(c.id))
	pids := firstProcesses(filepath.Dir(freezer))
	if len(pids) == 0 {
		*c = vitals{id: c.id, round: c.round}
		c.limits.startAtZero()
		return cause, ""
	}
	isThawed := slices.Contains([]string{"0\n", "THAWED\n"}, readFile(freezer))
	if c.frozen.Observe(!isThawed && !c.isFrozenOnPurpose(ctx, x), stall.Timeout, 0) {
		return whypb.Cause_CAUSE_PROCESS_STUCK, "its cgroup is frozen, although it was not paused: " + freezer
	}
	if !isThawed {
		c.stalls = stall.Watch{} // frozen processes look blocked
		return cause, ""
	}
	if stalled := c.stalls.Check(pids...); stalled != "" {
		cause, text = whypb.Cause_CAUSE_PROCESS_STUCK, stalled
	}
	if reached := c.limits.check(readUsage(x.host, x.cgroup(c.id), pids)); reached != "" {
		cause, text = whypb.Cause_CAUSE_LIMIT_REACHED, reached
	}
	if c.mounts == nil {
		if s, err := x.storedSpec(ctx, c.id); err == nil {
			c.mounts = x.watchedMounts(s)
			c.resolv.path = x.generatedResolvConf(s)
		}
	}
	if c.resolv.check(x.cfg.NameServer.String()) && text == "" {
		cause, text = whypb.Cause_CAUSE_RESOLV_CONF_CHANGED, "its "+resolvFile+" no longer lists the node's resolver, which has the names of services and containers"
	}
	proc := newProcDir("/proc/" + strconv.Itoa(pids[0]))
	for _, m := range c.mounts {
		m.check(proc)
		switch {
		case m.failure == "":
		case m.isTmpfs:
			c.limits.reached = limitFlags{}
			cause, text = whypb.Cause_CAUSE_LIMIT_REACHED, "the tmpfs "+strconv.Quote(m.path)+" "+m.failure
		default:
			return whypb.Cause_CAUSE_MOUNT_FAILING, "the mounted path " + m.path + " " + m.failure
		}
	}
	return cause, text
}

// remedy returns the remedy for the result of the last examination, or "" for the standard one.
func (c *vitals) remedy(cause whypb.Cause, victim finding.Victim) string {
	const restart = "Check its use (on {node}: muster stats), and restart it. Or raise the limit: "
	switch flags := c.limits.reached; {
	case cause == whypb.Cause_CAUSE_PROCESS_STUCK:
		return c.stalls.Remedy()
	case cause != whypb.Cause_CAUSE_LIMIT_REACHED:
		return ""
	case flags == limitFlags{}:
		return "Delete files from the tmpfs, or raise its size."
	case victim.Kind == finding.VictimContainer:
		return restart + "run {container} with " + flags.container
	default:
		return restart + "muster service update " + flags.service + " {service}"
	}
}

// isFrozenOnPurpose reports whether the container may be paused, or frozen for a volume snapshot.
func (c *vitals) isFrozenOnPurpose(ctx context.Context, x *Executor) bool {
	before := c.snapshotTime
	c.snapshotTime = x.FrozenFor(c.id)
	if c.snapshotTime != before {
		return true
	}
	p, err := x.process(ctx, c.id) // the shim reports only the pauses that were requested through it
	return err != nil || p.GetStatus() != taskpb.Status_RUNNING
}

// firstProcesses returns at most maxProcesses processes of the cgroup in dir.
func firstProcesses(dir string) (pids []int) {
	for field := range strings.FieldsSeq(readFile(filepath.Join(dir, "cgroup.procs"))) {
		if pid, err := strconv.Atoi(field); err == nil && len(pids) < maxProcesses {
			pids = append(pids, pid)
		}
	}
	return pids
}
