package observe

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// Logs shows the last log lines of its subject. The parameters "q", "since", "until" and "tail"
// correspond to --grep, --since, --until and --tail of "service logs". Unlike --tail, "tail" limits the
// total over all tasks. "case=ignore" makes "q" case-insensitive.
var Logs = ui.Content{Template: Templates.Named("logs"), Load: loadLogs, Refresh: ui.RefreshFast}

const (
	// lastLines is the number of lines shown with a failure.
	lastLines = 10
	// maxLine is the maximum number of characters shown per line.
	maxLine = 2000
	// maxMarks is the maximum number of matches marked per line.
	maxMarks = 20
	// matchContext is the number of characters kept before a match that would otherwise be cut off.
	matchContext = 200
)

// colorEscapes matches the escape sequences that color terminal output.
var colorEscapes = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\x1b\[[0-9;]*m`) })

type logs struct {
	Lines    []logLine
	Warnings []string
	// More indicates that there may be earlier lines.
	More bool
	// Download is the URL of all matching lines as a file. It is empty if the session cannot download them.
	Download string
}

// logLine is a printable log line of limited length.
type logLine struct {
	// Key lets the browser identify the lines that it already has.
	Key             string
	At              *timestamppb.Timestamp
	Task            ui.Link
	Container, Text string
	Stderr          bool
	// Parts is Text, split at the matches of the search. It is empty if nothing is marked.
	Parts []linePart
}

// linePart is plain text followed by a match. Either may be empty.
type linePart struct{ Plain, Match string }

func loadLogs(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	options, err := logOptions(r)
	if err != nil {
		return logs{}, err
	}
	// Each task sends its own tail. If the previous load filled the page, do not request lines older than its first
	// line. They would not fit on the page.
	if r.OldestLine.AsTime().After(options.GetSince().AsTime()) {
		options.Since, r.OldestLine = r.OldestLine, nil
	}
	data, err := readTail(ctx, r, s, options)
	if data.More {
		r.OldestLine = data.Lines[0].At
	}
	if path := r.URL.EscapedPath() + "/download"; r.Can("GET", path, s.Object) {
		query := r.URL.Query()
		query.Del("tail")
		data.Download = strings.TrimSuffix(path+"?"+query.Encode(), "?")
	}
	return data, err
}

// LastLines returns the end of the subject's log. It returns nothing if the session may not open the Logs tab.
func LastLines(ctx context.Context, r *ui.Request, s *ui.Subject) (lines []string) {
	if !r.Can("GET", s.Path+"/logs", s.Object) {
		return nil
	}
	ctx, cancel := r.UntilFirstPaint(ctx)
	defer cancel()
	data, _ := readTail(ctx, r, s, &logspb.LogOptions{Tail: lastLines}) // the Logs tab shows the error
	for _, line := range data.Lines {
		lines = append(lines, line.Text)
	}
	return lines
}

func readTail(ctx context.Context, r *ui.Request, s *ui.Subject, options *logspb.LogOptions) (data logs, err error) {
	var search *regexp.Regexp
	if options.GetGrep() != "" {
		if search, err = regexp.Compile(options.GetGrep()); err != nil {
			return data, err
		}
	}
	var last []*logspb.LogMessage
	err = readLogs(ctx, r, s, options, func(response *controlpb.SubscribeLogsResponse) error {
		last = append(last, response.GetMessages()...)
		last = last[max(0, len(last)-int(options.GetTail())):]
		if response.GetWarning() != "" {
			data.Warnings = append(data.Warnings, response.GetWarning())
		}
		return nil
	})
	if err != nil {
		return data, err
	}
	source := sourceLinks(s)
	seen := make(map[int64]int) // counts the lines per timestamp, so that lines written together get unique keys
	for _, m := range last {
		at := m.GetAt().AsTime().UnixNano()
		seen[at]++
		line := logLine{
			Key: fmt.Sprintf("%x-%d", at, seen[at]), At: m.GetAt(), Container: m.GetContainer(), Task: source(m),
			Stderr: m.GetStream() == logspb.LogMessage_STREAM_STDERR,
		}
		line.Text, line.Parts = printableLine(m.GetData(), search)
		data.Lines = append(data.Lines, line)
	}
	data.More = len(last) == int(options.GetTail())
	return data, nil
}

// plainText converts a log line to valid UTF-8 without colors and without its line ending.
func plainText(data []byte) string {
	return strings.TrimRight(strings.ToValidUTF8(colorEscapes().ReplaceAllString(string(data), ""), "\uFFFD"), "\r\n")
}

// printableLine converts arbitrary bytes to a printable line of limited length, and splits it at the matches of
// search, which may be nil.
func printableLine(data []byte, search *regexp.Regexp) (line string, parts []linePart) {
	line = human.Printable(strings.ReplaceAll(plainText(data), "\t", "    "))
	if search == nil {
		return human.Ellipsis(line, maxLine), nil
	}
	if first := search.FindStringIndex(line); first != nil && utf8.RuneCountInString(line[:first[1]]) >= maxLine {
		if skip := utf8.RuneCountInString(line[:first[0]]) - matchContext; skip > 0 {
			line = "…" + string([]rune(line)[skip:])
		}
	}
	line = human.Ellipsis(line, maxLine)
	done := 0
	for _, at := range search.FindAllStringIndex(line, maxMarks) {
		if at[0] < at[1] {
			parts, done = append(parts, linePart{line[done:at[0]], line[at[0]:at[1]]}), at[1]
		}
	}
	if parts != nil {
		parts = append(parts, linePart{Plain: line[done:]})
	}
	return line, parts
}
