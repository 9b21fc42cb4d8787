package observe

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/call"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/loggrep"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
)

// logOptions reads the parameters "q", "case", "since", "until" and "tail".
func logOptions(r *ui.Request) (*logspb.LogOptions, error) {
	requested, err := spanOf(r)
	if err != nil {
		return nil, err
	}
	pattern := r.Param("q")
	if _, err := loggrep.Compile(pattern); err != nil {
		return nil, errtext.Invalidf(`search %.64q: %s; put \ before a special character to match it literally`, pattern, errtext.Line(err))
	}
	switch mode := r.Param("case"); {
	case mode != "" && mode != "ignore":
		return nil, errtext.Invalidf("case %.64q: must be ignore or empty", mode)
	case mode != "" && pattern != "":
		pattern = "(?i)" + pattern
	}
	return &logspb.LogOptions{Tail: requested.tail, Since: requested.since, Until: requested.until, Grep: pattern}, nil
}

// readLogs passes the subject's past log messages to the callback "each", in batches and oldest first.
func readLogs(ctx context.Context, r *ui.Request, s *ui.Subject, o *logspb.LogOptions, each func(*controlpb.SubscribeLogsResponse) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.ContainerID != "" {
		if s.ContainerNodeID != "" {
			ctx = call.To(ctx, s.ContainerNodeID)
		}
		stream, err := containerspb.NewContainerServiceClient(r.Conn).ReadLog(ctx, &containerspb.ReadLogRequest{ContainerId: s.ContainerID, Options: o})
		if err != nil {
			return err
		}
		return receiveAll(stream.Recv, func(response *containerspb.ReadLogResponse) error {
			return each(&controlpb.SubscribeLogsResponse{Messages: []*logspb.LogMessage{response.GetMessage()}})
		})
	}
	if len(s.ServiceIDs)+len(s.TaskIDs) == 0 {
		return nil
	}
	stream, err := controlpb.NewLogServiceClient(r.Conn).SubscribeLogs(ctx, &controlpb.SubscribeLogsRequest{ServiceIds: s.ServiceIDs, TaskIds: s.TaskIDs, Options: o})
	if err != nil {
		return err
	}
	return receiveAll(stream.Recv, each)
}

func receiveAll[T any](receive func() (T, error), each func(T) error) error {
	for {
		response, err := receive()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := each(response); err != nil {
			return err
		}
	}
}

// sourceLinks returns a function that links a message to the logs of its task. The link is empty for a single container.
func sourceLinks(s *ui.Subject) func(*logspb.LogMessage) ui.Link {
	names := make(map[string]string)
	for _, t := range s.Tasks {
		names[t.GetId()] = pod.ShortName(t)
	}
	return func(m *logspb.LogMessage) ui.Link {
		if s.ContainerID != "" {
			return ui.Link{}
		}
		return ui.Link{Text: cmp.Or(names[m.GetTaskId()], id.Short(m.GetTaskId())), Path: "/tasks/" + m.GetTaskId() + "/logs"}
	}
}
