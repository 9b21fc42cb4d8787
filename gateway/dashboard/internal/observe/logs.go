package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
)

// Logs shows the last log lines of a service or a task. The parameters "q", "since", "until" and "tail"
// correspond to --grep, --since, --until and --tail of "service logs". Unlike --tail, "tail" limits the
// total over all tasks.
var Logs = ui.Content{Template: Templates.Named("logs"), Load: loadLogs, Refresh: ui.RefreshFast}

// maxLine is the maximum number of characters shown per line.
const maxLine = 2000

// colorEscapes matches the escape sequences that color terminal output.
var colorEscapes = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\x1b\[[0-9;]*m`) })

type logs struct {
	Lines    []logLine
	Warnings []string
	// More indicates that there may be earlier lines.
	More bool
}

type logLine struct {
	// Key lets the browser identify the lines that it already has.
	Key             string
	At              *timestamppb.Timestamp
	Task            ui.Link
	Container, Text string
	Stderr          bool
}

func loadLogs(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	var data logs
	asked, err := spanOf(r)
	if err != nil {
		return data, err
	}
	// Each task sends its own tail. If the previous load filled the page, lines older than its first line can no longer
	// appear on the page, so do not request them.
	if r.OldestLine.AsTime().After(asked.since.AsTime()) {
		asked.since, r.OldestLine = r.OldestLine, nil
	}
	stream, err := controlpb.NewLogServiceClient(r.Conn).SubscribeLogs(ctx, &controlpb.SubscribeLogsRequest{
		ServiceIds: s.ServiceIDs, TaskIds: s.TaskIDs,
		Options: &logspb.LogOptions{Tail: asked.tail, Since: asked.since, Until: asked.until, Grep: r.Param("q")},
	})
	var last []*logspb.LogMessage
	for err == nil {
		var response *controlpb.SubscribeLogsResponse
		response, err = stream.Recv()
		last = append(last, response.GetMessages()...)
		last = last[max(0, len(last)-int(asked.tail)):]
		if response.GetWarning() != "" {
			data.Warnings = append(data.Warnings, response.GetWarning())
		}
	}
	if !errors.Is(err, io.EOF) {
		return data, err
	}
	data.Lines, data.More = logLines(last, s.Tasks), len(last) == int(asked.tail)
	if data.More {
		r.OldestLine = last[0].GetAt()
	}
	return data, nil
}

func logLines(messages []*logspb.LogMessage, tasks []*clusterpb.Task) (lines []logLine) {
	names := make(map[string]string)
	for _, t := range tasks {
		names[t.GetId()] = pod.ShortName(t)
	}
	seen := make(map[int64]int) // lines written together share a timestamp
	for _, m := range messages {
		at := m.GetAt().AsTime().UnixNano()
		seen[at]++
		lines = append(lines, logLine{
			Key: fmt.Sprintf("%x-%d", at, seen[at]), At: m.GetAt(), Container: m.GetContainer(),
			Task: ui.Link{Text: cmp.Or(names[m.GetTaskId()], id.Short(m.GetTaskId())), Path: "/tasks/" + m.GetTaskId() + "/logs"},
			Text: printableLine(m.GetData()), Stderr: m.GetStream() == logspb.LogMessage_STREAM_STDERR,
		})
	}
	return lines
}

// printableLine converts arbitrary bytes to a printable line of limited length.
func printableLine(data []byte) string {
	line := strings.ToValidUTF8(colorEscapes().ReplaceAllString(string(data), ""), "\uFFFD")
	line = strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    ")
	return human.Ellipsis(human.Printable(line), maxLine)
}
