package enter

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/text"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// These limits keep a process list within one message. Lengths are in bytes.
const (
	maxProcesses = 2000
	maxCommand   = 1 << 10
	maxUserName  = 64
)

// Processes describes the container's processes, given their host PIDs. It omits processes that
// exit in the meantime.
func (c *Container) Processes(pids []int) *insidepb.ListProcessesResponse {
	shown := slices.Sorted(slices.Values(pids))[:min(len(pids), maxProcesses)]
	list := &insidepb.ListProcessesResponse{Omitted: uint32(len(pids) - len(shown))}
	names, inner := c.userNames(), make(map[uint32]uint32)
	for _, pid := range shown {
		if p, err := c.describe(pid, names); err == nil {
			list.Processes, inner[p.GetNodePid()] = append(list.Processes, p), p.GetPid()
		}
	}
	for _, p := range list.GetProcesses() {
		p.ParentPid = inner[p.GetParentPid()]
	}
	slices.SortFunc(list.GetProcesses(), func(a, b *insidepb.Process) int { return cmp.Compare(a.GetPid(), b.GetPid()) })
	return list
}

// describe reads a process from the host's /proc. The parent PID in the result is still a host PID.
func (c *Container) describe(pid int, names map[int]string) (*insidepb.Process, error) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return nil, err
	}
	stat, errStat := proc.Stat()
	status, errStatus := proc.NewStatus()
	if err := cmp.Or(errStat, errStatus); err != nil {
		return nil, err
	}
	started, err := stat.StartTime()
	if err != nil {
		return nil, err
	}
	uid := c.ids().Inner(int(status.UIDs[1])) // the effective UID
	p := &insidepb.Process{
		Pid: uint32(pid), NodePid: uint32(pid), ParentPid: uint32(stat.PPID), State: stat.State,
		User:          text.Clean(cmp.Or(names[uid], strconv.Itoa(uid)), maxUserName),
		Command:       text.Clean(cmp.Or(commandLine(pid), "["+stat.Comm+"]"), maxCommand),
		StartedAt:     timestamppb.New(time.Unix(int64(started), 0)),
		CpuTime:       durationpb.New(time.Duration(stat.CPUTime() * float64(time.Second))),
		ResidentBytes: int64(status.VmRSS),
		VirtualBytes:  int64(status.VmSize),
	}
	if len(status.NSpids) > 1 {
		p.Pid = uint32(status.NSpids[1])
	}
	return p, nil
}

// commandLine returns the beginning of a process's arguments on one line.
func commandLine(pid int) string {
	f, err := os.Open(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return ""
	}
	defer f.Close()
	line, _ := io.ReadAll(io.LimitReader(f, maxCommand))
	return strings.Join(strings.Fields(strings.ReplaceAll(string(line), "\x00", " ")), " ")
}
