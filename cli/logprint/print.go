package logprint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// Options control the output format.
type Options struct {
	Timestamps bool
	NoTrunc    bool
	NoTaskIDs  bool
	Raw        bool
	Details    bool
	// Single is set if all lines come from one container. Its name is then omitted.
	Single bool
}

// Sink receives messages and warnings in order to write them in another format.
type Sink interface {
	Message(m *logspb.LogMessage) error
	Warning(text string)
}

// Printer writes log messages: standard output to Out, standard error to Err.
type Printer struct {
	Out, Err io.Writer
	// Sink, if set, gets everything instead of Out and Err.
	Sink Sink
	Options
	// Names and Tasks resolve a message's origin. A task that is not in Tasks is fetched once with
	// Lookup.
	Names  task.Names
	Tasks  map[string]*clusterpb.Task
	Lookup func(ctx context.Context, id string) (*clusterpb.Task, error)

	// Last is the time of the newest message that was printed.
	Last time.Time
	// Printing lists the tasks that may still produce logs, as last reported by the managers.
	Printing []string

	width int // width of the widest prefix so far, to align messages
	// origins caches the prefix name of each stream.
	origins map[stream]string
	// current is the stream of the last message. open is set while that stream's last line has no newline
	// yet.
	current stream
	open    bool
	pending []byte // output buffered for the current stream
}

type stream struct {
	task, container string
	kind            logspb.LogMessage_Stream
}

// Follow prints the logs that request selects; see [client.FollowLogs].
func (p *Printer) Follow(ctx context.Context, api controlpb.LogServiceClient, request *controlpb.SubscribeLogsRequest) error {
	defer p.endLine()
	each := func(r *controlpb.SubscribeLogsResponse) error { return p.printResponse(ctx, r) }
	return client.FollowLogs(ctx, api, request, p.Lookup, each, func(error) { p.endLine() })
}

// Copy prints all messages until the stream ends. Warnings about unreachable nodes go to Err.
func (p *Printer) Copy(ctx context.Context, in controlpb.LogService_SubscribeLogsClient) error {
	defer p.endLine()
	for {
		r, err := in.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := p.printResponse(ctx, r); err != nil {
			return err
		}
	}
}

func (p *Printer) printResponse(ctx context.Context, r *controlpb.SubscribeLogsResponse) error {
	if r.GetPrinting() != nil {
		p.Printing = r.GetPrinting().GetTaskIds()
	}
	if r.GetWarning() != "" {
		p.Warn(r.GetWarning())
	}
	return p.Print(ctx, r.GetMessages()...)
}

// WarnOfGone prints a warning if any of the tasks no longer exist, because their last log lines may
// not have arrived.
func (p *Printer) WarnOfGone(ctx context.Context, tasks []string) {
	if warning := client.RemovedTasksWarning(ctx, p.Lookup, tasks); warning != "" {
		p.Warn(warning)
	}
}

// Warn reports that some logs are missing.
func (p *Printer) Warn(text string) {
	if p.Sink != nil {
		p.Sink.Warning(text)
		return
	}
	p.endLine()
	fmt.Fprintf(p.Err, "muster: warning: %s\n", command.Printable(text))
}

// Print writes messages in order, with as few writes as possible. The next fragment of a partial line is appended
// without a prefix, unless output from another stream came in between. Print fails if the reader of the output has
// closed the pipe.
func (p *Printer) Print(ctx context.Context, messages ...*logspb.LogMessage) error {
	for _, m := range messages {
		if at := m.GetAt().AsTime(); at.After(p.Last) {
			p.Last = at
		}
		if p.Sink != nil {
			if err := p.Sink.Message(m); err != nil {
				return err
			}
			continue
		}
		from := stream{m.GetTaskId(), m.GetContainer(), m.GetStream()}
		if p.open && from != p.current {
			p.pending, p.open = append(p.pending, '\n'), false
		}
		if from.kind != p.current.kind {
			if err := p.flush(); err != nil {
				return err
			}
		}
		p.current = from
		if !p.open {
			p.pending = p.appendPrefix(ctx, p.pending, m)
		}
		p.pending = append(p.pending, m.GetData()...)
		p.open = !p.verbatim() && !bytes.HasSuffix(m.GetData(), []byte("\n"))
	}
	return p.flush()
}

// verbatim reports whether the container's output is printed unmodified.
func (p *Printer) verbatim() bool { return p.Single && !p.Timestamps && !p.Details }

func (p *Printer) flush() error {
	if len(p.pending) == 0 {
		return nil
	}
	_, err := p.writer(p.current).Write(p.pending)
	if p.pending = p.pending[:0]; err != nil {
		return fmt.Errorf("write logs: %w", err)
	}
	return nil
}

// endLine terminates a partial line that will get no more fragments.
func (p *Printer) endLine() {
	if p.open {
		fmt.Fprintln(p.writer(p.current))
		p.open = false
	}
}

func (p *Printer) writer(s stream) io.Writer {
	if s.kind == logspb.LogMessage_STREAM_STDERR {
		return p.Err
	}
	return p.Out
}

// timeFormat is RFC 3339 with all nine digits, as in Docker. Columns line up, and sorting lines as
// text sorts them by time.
const timeFormat = "2006-01-02T15:04:05.000000000Z07:00"

// appendPrefix appends the prefix for a line of the current stream: its timestamp, then its origin.
func (p *Printer) appendPrefix(ctx context.Context, b []byte, m *logspb.LogMessage) []byte {
	if p.Timestamps {
		b = append(m.GetAt().AsTime().AppendFormat(b, timeFormat), ' ')
	}
	if p.Details {
		b = append(append(b, p.details(m)...), ' ')
	}
	if p.Raw || p.Single {
		return b
	}
	origin, ok := p.origins[p.current]
	if !ok {
		if p.origins == nil {
			p.origins = make(map[stream]string)
		}
		origin = p.from(ctx, m)
		p.origins[p.current], p.width = origin, max(p.width, len(origin))
	}
	return fmt.Appendf(b, "%-*s    | ", p.width, origin)
}

// details returns a message's IDs and attributes, escaped as in Docker.
func (p *Printer) details(m *logspb.LogMessage) string {
	var pairs []string
	if !p.Single {
		pairs = []string{"node=" + m.GetNodeId(), "service=" + m.GetServiceId(), "task=" + m.GetTaskId()}
		if m.GetContainer() != "" {
			pairs = append(pairs, "container="+url.QueryEscape(m.GetContainer()))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.GetAttrs())) {
		pairs = append(pairs, url.QueryEscape(name)+"="+url.QueryEscape(m.GetAttrs()[name]))
	}
	return strings.Join(pairs, ",")
}

// from returns the origin of a message: SERVICE.SLOT.TASK[/CONTAINER]@NODE.
func (p *Printer) from(ctx context.Context, m *logspb.LogMessage) string {
	t, ok := p.Tasks[m.GetTaskId()]
	if !ok {
		if p.Tasks == nil {
			p.Tasks = make(map[string]*clusterpb.Task)
		}
		var err error
		if t, err = p.Lookup(ctx, m.GetTaskId()); err != nil {
			t = nil // the task may have been removed
		}
		p.Tasks[m.GetTaskId()] = t
	}
	var name string
	if t != nil {
		name = p.Names.Task(t)
	}
	if id := human.ID(m.GetTaskId(), p.NoTrunc); !p.NoTaskIDs || name == "" {
		name = strings.TrimPrefix(name+"."+id, ".")
	}
	if m.GetContainer() != "" {
		name += "/" + m.GetContainer()
	}
	return command.Printable(name + "@" + p.Names.Node(m.GetNodeId()))
}
