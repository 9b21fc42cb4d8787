package streams

import (
	"bytes"
	"errors"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/inplace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
)

// timestampFormat is RFC 3339 with a fixed number of digits.
const timestampFormat = "2006-01-02T15:04:05.000000000Z07:00"

var errLimitReached = errors.New("limitBytes reached")

// Log serves the log of a pod's container.
func (h *Handler) Log(w http.ResponseWriter, r *http.Request, namespace, name string) error {
	query := r.URL.Query()
	p, container, err := h.container(namespace, name, query)
	if err != nil {
		return err
	}
	options, limit, err := logOptions(query, time.Now())
	if err != nil {
		return err
	}
	previous := flag(query, "previous")
	task, err := logTask(p, container, previous)
	if err != nil {
		return err
	}
	out := &logWriter{w: w, timestamps: flag(query, "timestamps"), left: limit}
	if task == nil {
		out.begin()
		return nil
	}
	options.Container = names.Container(p.Spec, container)
	options.Follow = options.GetFollow() && p.ContainerState(container).Running != nil && !previous
	options.OneProcess = feature.RestartInPlace.At(p.Format) // an older leader rejects the field
	inplace.SelectProcess(options, pod.StatusAt(task.GetStatus(), p.ContainerIndex(container)), previous && task == p.Task)
	request := &controlpb.SubscribeLogsRequest{TaskIds: []string{task.GetId()}, Options: options}
	err = client.FollowLogs(r.Context(), controlpb.NewLogServiceClient(h.conn), request, nil, out.write, nil)
	switch {
	case errors.Is(err, errLimitReached), r.Context().Err() != nil:
	case err != nil && out.started:
		panic(http.ErrAbortHandler) // the client must not take a truncated log for a complete one
	case err != nil:
		return err
	}
	out.begin()
	return nil //nolint:nilerr // the limit or the client has ended the log
}

// logOptions parses the parameters that select lines, and limitBytes.
func logOptions(query url.Values, now time.Time) (options *logspb.LogOptions, limit int64, err error) {
	number := func(name string, least, unset int64) int64 {
		if !query.Has(name) {
			return unset
		}
		n, parseErr := strconv.ParseInt(query.Get(name), 10, 64)
		if parseErr != nil || n < least {
			err = badRequest("%s: invalid value %q: must be an integer of at least %d", name, query.Get(name), least)
		}
		return n
	}
	options = &logspb.LogOptions{Follow: flag(query, "follow"), Tail: number("tailLines", 0, -1)}
	limit = number("limitBytes", 1, math.MaxInt64)
	if seconds := number("sinceSeconds", 1, 0); seconds > 0 {
		options.Since = timestamppb.New(time.Unix(max(now.Unix()-seconds, 0), int64(now.Nanosecond())))
	}
	if query.Has("sinceTime") {
		at, parseErr := time.Parse(time.RFC3339, query.Get("sinceTime"))
		if parseErr != nil {
			return nil, 0, badRequest("sinceTime: invalid value %q: must be an RFC 3339 time", query.Get("sinceTime"))
		}
		if options.GetSince() != nil {
			return nil, 0, badRequest("at most one of sinceTime and sinceSeconds may be specified")
		}
		options.Since = timestamppb.New(at)
	}
	if stream := query.Get("stream"); stream != "" && stream != "All" {
		return nil, 0, badRequest("stream: invalid value %q: only All is supported", stream)
	}
	return options, limit, err
}

// logTask returns the task that has the container's log. It returns nil for a pod without a node, whose log is empty.
// As in Kubernetes, a container that waits for its restart shows the log of its last run.
func logTask(p view.Pod, container string, previous bool) (*clusterpb.Task, error) {
	ranBefore := view.Pod{Spec: p.Spec, Task: p.Previous}.ContainerState(container).Terminated != nil
	waiting := p.ContainerState(container).Waiting
	switch {
	case pod.StatusAt(p.Task.GetStatus(), p.ContainerIndex(container)).GetLastExit() != nil:
		return p.Task, nil
	case ranBefore && (previous || waiting != nil):
		return p.Previous, nil
	case previous:
		return nil, badRequest("previous terminated container %q in pod %q not found", container, p.Name)
	case p.Task.GetNodeId() == "" && p.Previous == nil:
		return nil, nil //nolint:nilnil // an empty log
	case waiting != nil:
		return nil, badRequest("container %q in pod %q is waiting to start: %s", container, p.Name, waiting.Reason)
	}
	return p.Task, nil
}

// logWriter writes log messages as plain text.
type logWriter struct {
	w          http.ResponseWriter
	timestamps bool
	// left is the number of bytes that may still be written.
	left int64
	// started is set once the response has started. midLine is set while the last line is incomplete.
	started, midLine bool
}

func (l *logWriter) begin() {
	if !l.started {
		l.started = true
		l.w.Header().Set("Content-Type", "text/plain")
		l.w.Header().Set("X-Content-Type-Options", "nosniff")
		l.w.WriteHeader(http.StatusOK)
	}
}

func (l *logWriter) write(response *controlpb.SubscribeLogsResponse) error {
	if warning := response.GetWarning(); warning != "" && !l.started {
		return apierrors.NewServiceUnavailable(warning)
	}
	var text []byte
	for _, m := range response.GetMessages() {
		if l.timestamps && !l.midLine {
			text = append(m.GetAt().AsTime().AppendFormat(text, timestampFormat), ' ')
		}
		text, l.midLine = append(text, m.GetData()...), !bytes.HasSuffix(m.GetData(), []byte("\n"))
	}
	l.begin()
	n, err := l.w.Write(text[:min(int64(len(text)), l.left)])
	if err != nil {
		return err
	}
	if l.left -= int64(n); l.left == 0 {
		return errLimitReached
	}
	return http.NewResponseController(l.w).Flush()
}
