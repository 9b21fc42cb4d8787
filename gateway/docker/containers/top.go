package containers

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	containerspb "github.com/muster/muster/proto/containers/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// The column lists of "ps -f", "ps u" and plain "ps", in the format of "ps -o".
const (
	fullFormat  = "user=UID,pid,ppid,c,stime,tty=TTY,time,cmd"
	userFormat  = "user,pid,%cpu,%mem,vsz,rss,tty=TTY,stat,start_time,time,command"
	shortFormat = "pid,tty=TTY,time,comm=CMD"
)

// top lists processes with their host PIDs, as Docker does. It does not run ps, which the host may not have.
func (a api) top(ctx context.Context, c *rest.Call, v view) error {
	args := cmp.Or(c.Query.Get("ps_args"), "-ef")
	others, keys := cutSortKeys(args)
	format, err := psFormat(others)
	if err = cmp.Or(v.checkTop(args), err, v.checkRunning()); err != nil {
		return err
	}
	r, err := a.inside.ListProcesses(ctx, &insidepb.ListProcessesRequest{ContainerId: v.id()})
	if err != nil {
		return err
	}
	var measured *containerspb.MeasureContainerResponse
	if strings.Contains(format, "mem") {
		if measured, err = a.containers.MeasureContainer(ctx, &containerspb.MeasureContainerRequest{ContainerId: v.id()}); err != nil {
			return err
		}
	}
	now := time.Now()
	if err := sortProcesses(r.GetProcesses(), keys, now); err != nil {
		return err
	}
	table, err := topOf(r.GetProcesses(), format, measured.GetNodeMemoryBytes(), now)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, table)
}

// psFormat returns the columns that the options of ps select. The table always has all of the container's processes, at
// full width, so the options that select processes or set the width have no effect.
func psFormat(args string) (string, error) {
	format, lists := shortFormat, []string(nil)
	for words := strings.Fields(args); len(words) > 0; words = words[1:] {
		letters, list, hasList := strings.Cut(strings.TrimPrefix(words[0], "-"), "o")
		if hasList && list == "" && len(words) > 1 {
			words = words[1:]
			list = words[0]
		}
		switch {
		case strings.Trim(letters, "Aaefuwx") != "":
			return "", rest.Invalidf("ps_args %s: use the options -A, -a, -e, -f, -o, -u, -w, -x and --sort", text.Quote(args))
		case hasList:
			lists = append(lists, list)
		case strings.Contains(letters, "u"):
			format = userFormat
		case strings.Contains(letters, "f") && format == shortFormat:
			format = fullFormat
		}
	}
	return cmp.Or(strings.Join(lists, ","), format), nil
}

// cutSortKeys separates the keys of the option --sort from the other options.
func cutSortKeys(args string) (others string, keys []string) {
	before, after, found := strings.Cut(args, "--sort")
	list, after, _ := strings.Cut(strings.TrimLeft(after, "= "), " ")
	if found {
		keys = strings.Split(list, ",")
	}
	return before + after, keys
}

// sortProcesses sorts by columns. The prefix "-" reverses a column's order.
func sortProcesses(processes []*insidepb.Process, keys []string, now time.Time) error {
	for _, key := range slices.Backward(keys) {
		name := strings.TrimLeft(key, "+-")
		if title, _ := psColumn(name, nil, 0, 0, now); title == "" {
			return rest.Invalidf("ps_args: unknown sort key %s", text.Quote(name))
		}
		value := func(p *insidepb.Process) (number float64, shown string) {
			if name == "stime" || name == "start_time" {
				return float64(p.GetStartedAt().AsTime().UnixMilli()), ""
			}
			_, shown = psColumn(name, p, p.GetParentPid(), 1, now)
			number, _ = strconv.ParseFloat(shown, 64) // 0 in a column of text
			return number, shown
		}
		slices.SortStableFunc(processes, func(a, b *insidepb.Process) int {
			if key[0] == '-' {
				a, b = b, a
			}
			x, textA := value(a)
			y, textB := value(b)
			return cmp.Or(cmp.Compare(x, y), cmp.Compare(textA, textB))
		})
	}
	return nil
}

func topOf(processes []*insidepb.Process, format string, memoryBytes int64, now time.Time) (container.TopResponse, error) {
	onNode := make(map[uint32]uint32)
	for _, p := range processes {
		onNode[p.GetPid()] = p.GetNodePid()
	}
	out := container.TopResponse{Processes: make([][]string, len(processes))}
	for column := range strings.SplitSeq(format, ",") {
		name, title, _ := strings.Cut(column, "=")
		standard, _ := psColumn(name, nil, 0, 0, now)
		if standard == "" {
			return out, rest.Invalidf("ps_args: unknown column %s", text.Quote(name))
		}
		out.Titles = append(out.Titles, cmp.Or(title, standard))
		for i, p := range processes {
			_, value := psColumn(name, p, onNode[p.GetParentPid()], memoryBytes, now)
			out.Processes[i] = append(out.Processes[i], value)
		}
	}
	return out, nil
}

// psColumn returns the title of a column and its value for a process. The title is empty for an unknown column.
func psColumn(name string, p *insidepb.Process, parent uint32, memoryBytes int64, now time.Time) (title, value string) {
	started, cpu := p.GetStartedAt().AsTime(), p.GetCpuTime().AsDuration()
	age, layout := max(now.Sub(started), time.Second), "15:04"
	if age > 24*time.Hour {
		layout = "Jan02"
	}
	switch title = strings.ToUpper(name); name {
	case "pid":
		return title, fmt.Sprint(p.GetNodePid())
	case "ppid":
		return title, fmt.Sprint(parent)
	case "user", "uid":
		return title, p.GetUser()
	case "c":
		return title, fmt.Sprint(100 * int64(cpu.Seconds()) / int64(age.Seconds()))
	case "%cpu", "pcpu":
		return "%CPU", fmt.Sprintf("%.1f", 100*cpu.Seconds()/age.Seconds())
	case "%mem", "pmem":
		return "%MEM", fmt.Sprintf("%.1f", 100*float64(p.GetResidentBytes())/float64(max(memoryBytes, 1)))
	case "vsz":
		return title, fmt.Sprint(p.GetVirtualBytes() >> 10)
	case "rss":
		return title, fmt.Sprint(p.GetResidentBytes() >> 10)
	case "tty":
		return "TT", "?"
	case "stat", "s":
		return title, p.GetState()
	case "stime", "start_time":
		return strings.TrimSuffix(title, "_TIME"), started.Format(layout)
	case "time":
		return title, clockText(cpu)
	case "etime":
		return "ELAPSED", clockText(age)
	case "comm":
		program, _, _ := strings.Cut(p.GetCommand(), " ")
		return "COMMAND", path.Base(program)
	case "cmd":
		return title, p.GetCommand()
	case "command", "args":
		return "COMMAND", p.GetCommand()
	}
	return "", ""
}

func clockText(d time.Duration) string {
	return fmt.Sprintf("%02d:%02d:%02d", d/time.Hour, d/time.Minute%60, d/time.Second%60)
}
