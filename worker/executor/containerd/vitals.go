package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/host/stall"
	whypb "github.com/muster/muster/proto/why/v1"
)

// A round examines vitalsBatch containers in turn, and the suspects. It reads at most maxProcesses processes of each.
const vitalsBatch, maxProcesses = 4, 4

// Vitals detects running containers whose processes, shims or mounts have stopped working. Its calls must not overlap.
type Vitals struct {
	Executor *Executor
	// Describe returns the name of a container for a finding.
	Describe func(ctx context.Context, id string) string

	known map[string]*vitals
	round int
}

// vitals is the state of one container. mounts is nil until its spec has been read.
type vitals struct {
	round     int
	name      string
	processes stall.Processes
	mounts    []*stall.Mount
	isSuspect bool
}

// Check runs one round, and returns a *finding.Error for each failure.
func (v *Vitals) Check(ctx context.Context) (err error) {
	x, old := v.Executor, v.known
	v.known, v.round = make(map[string]*vitals), v.round+1
	root := filepath.Dir(string(cgroup.FreezerOf(x.host.cgroups, "", x.host.Unified)))
	for _, id := range cgroup.Parent(x.cfg.CgroupParent).IDs(root) {
		v.known[id] = cmp.Or(old[id], &vitals{})
	}
	due := slices.SortedFunc(maps.Keys(v.known), func(a, b string) int { return cmp.Compare(v.known[a].round, v.known[b].round) })
	for i, id := range due {
		if c := v.known[id]; i >= vitalsBatch && !c.isSuspect {
			due[i] = ""
		}
	}
	slices.Sort(due) // a new order of the findings would be a raft write
	for _, id := range slices.DeleteFunc(due, func(id string) bool { return id == "" }) {
		c := v.known[id]
		c.round = v.round
		for _, f := range c.examine(ctx, x, id) {
			if c.name == "" {
				c.name = v.Describe(ctx, id)
			}
			f.Key, f.Text = id+f.Key, c.name+": "+f.Text
			err = errors.Join(err, f)
		}
	}
	return err
}

func (c *vitals) examine(ctx context.Context, x *Executor, id string) (found []*finding.Error) {
	stuck, isSuspect := c.processes.Check(processesOf(x.freezer(id)))
	if c.isSuspect = isSuspect; stuck != "" {
		found = append(found, &finding.Error{Cause: whypb.Cause_CAUSE_PROCESS_STUCK, Text: stuck})
	}
	if c.mounts == nil {
		if s, err := storedSpec(x.inNamespace(ctx), x, id); err == nil { // otherwise the next round retries
			c.mounts = writableMounts(s, x.cfg.RunDir)
		}
	}
	for _, m := range c.mounts {
		failure, isSuspect := m.Check(x.cfg.StateDir)
		if c.isSuspect = c.isSuspect || isSuspect; failure != "" {
			found = append(found, &finding.Error{Cause: whypb.Cause_CAUSE_MOUNT_FAILING, Key: m.Path, Text: fmt.Sprintf("the file system of %s %s", m.Path, failure)})
		}
	}
	return found
}

// processesOf returns some processes of a container, or none while it is paused or frozen for a snapshot.
func processesOf(f cgroup.Freezer) (pids []int) {
	if state := strings.TrimSpace(readFile(string(f))); state != "0" && state != "THAWED" {
		return nil
	}
	for field := range strings.FieldsSeq(readFile(filepath.Join(filepath.Dir(string(f)), "cgroup.procs"))) {
		if pid, _ := strconv.Atoi(field); len(pids) < maxProcesses {
			pids = append(pids, pid)
		}
	}
	return pids
}

// writableMounts returns the sources of the writable bind mounts, except the daemon's own files. It never returns nil.
func writableMounts(s *specs.Spec, runDir string) []*stall.Mount {
	mounts := []*stall.Mount{}
	for _, m := range s.Mounts {
		if m.Type == "bind" && !slices.Contains(m.Options, "ro") && !strings.HasPrefix(m.Source, runDir+"/") {
			mounts = append(mounts, &stall.Mount{Path: m.Source})
		}
	}
	return mounts
}
