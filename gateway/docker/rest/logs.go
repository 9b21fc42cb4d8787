package rest

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	logspb "github.com/muster/muster/proto/logs/v1"
)

// logTime is RFC 3339 with a fixed width.
const logTime = "2006-01-02T15:04:05.000000000Z07:00"

// LogOptions reads the parameters that select log lines of a container, task or service.
func (c *Call) LogOptions() (*logspb.LogOptions, error) {
	if !c.Bool("stdout") && !c.Bool("stderr") {
		return nil, Invalidf("Bad parameters: you must choose at least one stream")
	}
	o := &logspb.LogOptions{Follow: c.Bool("follow"), Details: c.Bool("details"), Tail: -1}
	if tail, err := c.Int("tail", -1); err == nil { // as in Docker, any other text means "all"
		o.Tail = int64(tail)
	}
	since, errSince := c.Time("since")
	if !since.IsZero() {
		o.Since = timestamppb.New(since)
	}
	until, errUntil := c.Time("until")
	if !until.IsZero() {
		o.Until = timestamppb.New(until)
	}
	return o, cmp.Or(errSince, errUntil)
}

// LogWriter starts the response as [Call.Output] does. The returned function writes a message as
// one frame, "[TIME ][KEY=VALUE,... ]DATA", if the client requested the message's stream.
func (c *Call) LogWriter(tty bool) func(*logspb.LogMessage) error {
	stdout, stderr := c.Output(tty)
	return func(m *logspb.LogMessage) error {
		w, stream := stdout, "stdout"
		if m.GetStream() == logspb.LogMessage_STREAM_STDERR {
			w, stream = stderr, "stderr"
		}
		if !c.Bool(stream) {
			return nil
		}
		var line []byte
		if c.Bool("timestamps") {
			line = m.GetAt().AsTime().AppendFormat(line, logTime+" ")
		}
		if c.Bool("details") {
			line = append(line, logDetails(m.GetAttrs())+" "...)
		}
		_, err := w.Write(append(line, m.GetData()...))
		return err
	}
}

func logDetails(attrs map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(attrs)) {
		pairs = append(pairs, url.QueryEscape(key)+"="+url.QueryEscape(attrs[key]))
	}
	return strings.Join(pairs, ",")
}
