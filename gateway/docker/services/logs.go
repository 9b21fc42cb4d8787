package services

import (
	"cmp"
	"context"
	"fmt"
	"maps"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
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
	sink := &logSink{write: c.LogWriter(pod.Main(spec).GetTty()), follow: request.GetOptions().GetFollow()}
	err = client.FollowLogs(ctx, controlpb.NewLogServiceClient(a.conn), request, a.task, sink.response, nil)
	if err == nil && sink.warning != "" {
		return fmt.Errorf("warning: incomplete log stream: %s", sink.warning)
	}
	return err
}

// logSink writes task log lines in Docker's format.
type logSink struct {
	write   func(*logspb.LogMessage) error
	follow  bool
	last    *logspb.LogMessage
	warning string // the first warning that has not been written yet
}

func (s *logSink) response(r *controlpb.SubscribeLogsResponse) error {
	if r.GetWarning() != "" {
		s.warn(r.GetWarning())
	}
	for _, m := range r.GetMessages() {
		if err := s.message(m); err != nil {
			return err
		}
	}
	return nil
}

// message adds the details from which Docker's CLI builds a line's prefix.
func (s *logSink) message(m *logspb.LogMessage) error {
	m.Attrs = maps.Collect(maps.All(m.GetAttrs()))
	m.Attrs["com.docker.swarm.node.id"] = m.GetNodeId()
	m.Attrs["com.docker.swarm.service.id"] = m.GetServiceId()
	m.Attrs["com.docker.swarm.task.id"] = m.GetTaskId()
	if m.GetContainer() != "" {
		m.Attrs["container"] = m.GetContainer()
	}
	s.last = m
	return cmp.Or(s.write(m), s.warnFollower())
}

// warn saves a warning for the end of the stream, the only place where the format allows an error.
func (s *logSink) warn(text string) {
	s.warning = cmp.Or(s.warning, text)
	_ = s.warnFollower() // the next message reports the write error
}

// warnFollower writes the warning immediately if the client follows the log, because such a stream never ends. Docker's
// CLI accepts only task lines, so the warning reuses the details of the last line.
func (s *logSink) warnFollower() error {
	if !s.follow || s.warning == "" || s.last == nil {
		return nil
	}
	line := fmt.Appendf(nil, "muster: warning: %s\n", s.warning)
	s.warning = ""
	return s.write(&logspb.LogMessage{Stream: logspb.LogMessage_STREAM_STDERR, At: s.last.GetAt(), Attrs: s.last.GetAttrs(), Data: line})
}
