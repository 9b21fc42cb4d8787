package services

import (
	"cmp"
	"context"
	"fmt"
	"maps"

	"github.com/muster/muster/cli/dockerapi/rest"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/cli/logs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
)

func (a *api) serviceLogs(ctx context.Context, c *rest.Call) error {
	svc, err := a.service(ctx, c.Name)
	if err != nil {
		return err
	}
	return a.copyLogs(ctx, c, svc.GetSpec().GetTask(), &controlpb.SubscribeLogsRequest{ServiceIds: []string{svc.GetId()}})
}

func (a *api) taskLogs(ctx context.Context, c *rest.Call) error {
	t, err := a.task(ctx, c.Name)
	if err != nil {
		return rest.Missing(err, "task", c.Name)
	}
	return a.copyLogs(ctx, c, t.GetSpec(), &controlpb.SubscribeLogsRequest{TaskIds: []string{t.GetId()}})
}

func (a *api) copyLogs(ctx context.Context, c *rest.Call, spec *clusterpb.TaskSpec, request *controlpb.SubscribeLogsRequest) (err error) {
	if request.Options, err = c.LogOptions(); err != nil {
		return err
	}
	sink := &logSink{write: c.LogWriter(pod.Main(spec).GetTty())}
	err = logs.Copy(ctx, controlpb.NewLogServiceClient(a.conn), &logprint.Printer{Sink: sink, Lookup: a.task}, request)
	if err == nil && sink.warning != "" {
		return fmt.Errorf("warning: incomplete log stream: %s", sink.warning)
	}
	return err
}

// logSink writes the lines of tasks in Docker's format.
type logSink struct {
	write   func(*logspb.LogMessage) error
	warning string
}

// Message adds the details from which Docker's CLI makes the prefix of a line.
func (s *logSink) Message(m *logspb.LogMessage) error {
	m.Attrs = maps.Collect(maps.All(m.GetAttrs()))
	m.Attrs["com.docker.swarm.node.id"] = m.GetNodeId()
	m.Attrs["com.docker.swarm.service.id"] = m.GetServiceId()
	m.Attrs["com.docker.swarm.task.id"] = m.GetTaskId()
	if m.GetContainer() != "" {
		m.Attrs["container"] = m.GetContainer()
	}
	return s.write(m)
}

// Warning keeps the first one for the end: the format has room only for a last error.
func (s *logSink) Warning(text string) { s.warning = cmp.Or(s.warning, text) }
