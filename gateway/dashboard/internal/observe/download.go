package observe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

const (
	// maxDownload is the size at which a log download stops, in bytes.
	maxDownload = 256 << 20
	// maxJoinedLine is the size at which the fragments of a long line are no longer joined, in bytes.
	maxJoinedLine = 1 << 20
	// stallTimeout limits each write to the browser.
	stallTimeout = time.Minute
)

var errDownloadLimit = errors.New("it has reached the size limit; set Since or Until to download the rest")

// DownloadLogs returns a handler that streams the logs of a subject as a text file. Its route is the path of the [Logs]
// page followed by "/download". It accepts the parameters of that page, but "tail" applies to each task and has no
// default.
func DownloadLogs(find ui.Finder) ui.Handler {
	return func(w http.ResponseWriter, r *http.Request, req *ui.Request) {
		if err := download(r.Context(), w, req, find); err != nil {
			http.Error(w, ui.Message(err), errhttp.ToHTTP(err))
		}
	}
}

// download returns an error only if it has not started the response. It reports a later error in the file's last line.
func download(ctx context.Context, w http.ResponseWriter, r *ui.Request, find ui.Finder) error {
	options, err := logOptions(r)
	if err != nil {
		return err
	}
	if r.Param("tail") == "" {
		options.Tail = -1
	}
	findCtx, cancel := context.WithTimeout(ctx, ui.LeaderTimeout)
	defer cancel()
	s, err := find(findCtx, r)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": fileName(s.Title, time.Now())}))
	file, control := &logFile{out: w, source: sourceLinks(s), limit: maxDownload}, http.NewResponseController(w)
	err = readLogs(ctx, r, s, options, func(response *controlpb.SubscribeLogsResponse) error {
		_ = control.SetWriteDeadline(time.Now().Add(stallTimeout)) // if it fails, the server's own deadline applies
		return file.add(response)
	})
	if err != nil && file.size == 0 {
		w.Header().Del("Content-Disposition")
		return err
	}
	file.finish(err)
	return nil
}

// fileName returns a name that is safe on every file system, such as web-20260102-150405.log.
func fileName(title string, now time.Time) string {
	safe := strings.Map(func(c rune) rune {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '.' {
			return c
		}
		return '_'
	}, title)
	return fmt.Sprintf("%.100s-%s.log", strings.TrimLeft(safe, ".-"), now.UTC().Format("20060102-150405"))
}

// logFile writes log messages as lines of the form "TIME TASK | TEXT".
type logFile struct {
	out         io.Writer
	source      func(*logspb.LogMessage) ui.Link
	size, limit int
	// open is the line that is not written yet, because more fragments may follow.
	open *logspb.LogMessage
}

func (f *logFile) add(response *controlpb.SubscribeLogsResponse) error {
	for _, m := range response.GetMessages() {
		if f.continues(m) {
			f.open.Data = append(f.open.Data, m.GetData()...)
			continue
		}
		if err := f.flush(); err != nil {
			return err
		}
		if f.size >= f.limit {
			return errDownloadLimit
		}
		f.open = m
	}
	if warning := response.GetWarning(); warning != "" {
		return f.write("muster: warning: " + warning)
	}
	return nil
}

// continues reports whether m is the next fragment of the open line.
func (f *logFile) continues(m *logspb.LogMessage) bool {
	o := f.open
	return o != nil && !bytes.HasSuffix(o.GetData(), []byte("\n")) && len(o.GetData()) < maxJoinedLine &&
		o.GetTaskId() == m.GetTaskId() && o.GetContainer() == m.GetContainer() && o.GetStream() == m.GetStream()
}

func (f *logFile) flush() error {
	m := f.open
	if m == nil {
		return nil
	}
	f.open = nil
	prefix := m.GetAt().AsTime().Format("2006-01-02T15:04:05.000000000Z") + " " + f.source(m).Text
	if m.GetContainer() != "" {
		prefix += ":" + m.GetContainer()
	}
	return f.write(strings.TrimSpace(prefix) + " | " + plainText(m.GetData()))
}

// write escapes control characters other than tabs, so that the file is safe to print on a terminal.
func (f *logFile) write(line string) error {
	columns := strings.Split(line, "\t")
	for i, column := range columns {
		columns[i] = human.Printable(column)
	}
	n, err := io.WriteString(f.out, strings.Join(columns, "\t")+"\n")
	f.size += n
	return err
}

// finish writes the open line, and the cause if the file is incomplete. It ignores write errors, which only mean that
// the browser has disconnected.
func (f *logFile) finish(cause error) {
	_ = f.flush()
	if cause != nil {
		_ = f.write("muster: this file is incomplete: " + ui.Message(cause))
	}
}
