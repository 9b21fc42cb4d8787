package containers

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// top lists processes with their host PIDs, as Docker does.
func (a api) top(ctx context.Context, c *rest.Call, v view) error {
	if args := c.Query.Get("ps_args"); args != "" && args != "-ef" {
		return rest.Unsupportedf("ps_args %s: muster does not run ps, and always shows the columns of -ef", text.Quote(args))
	}
	if err := v.checkRunning(); err != nil {
		return err
	}
	r, err := a.inside.ListProcesses(ctx, &insidepb.ListProcessesRequest{ContainerId: v.id()})
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, topOf(r.GetProcesses(), time.Now()))
}

func topOf(processes []*insidepb.Process, now time.Time) container.TopResponse {
	onNode := make(map[uint32]uint32)
	for _, p := range processes {
		onNode[p.GetPid()] = p.GetNodePid()
	}
	out := container.TopResponse{Titles: []string{"UID", "PID", "PPID", "C", "STIME", "TTY", "TIME", "CMD"}, Processes: [][]string{}}
	for _, p := range processes {
		started, cpu := p.GetStartedAt().AsTime(), p.GetCpuTime().GetSeconds()
		age, layout := max(now.Sub(started), time.Second), "15:04"
		if age > 24*time.Hour {
			layout = "Jan02"
		}
		out.Processes = append(out.Processes, []string{
			p.GetUser(), fmt.Sprint(p.GetNodePid()), fmt.Sprint(onNode[p.GetParentPid()]), fmt.Sprint(100 * cpu / int64(age.Seconds())),
			started.Format(layout), "?", fmt.Sprintf("%02d:%02d:%02d", cpu/3600, cpu/60%60, cpu%60), p.GetCommand(),
		})
	}
	return out
}
