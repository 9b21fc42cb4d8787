package streams

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/view"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

func TestLogOptions(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, bad := range []string{"tailLines=-1", "tailLines=x", "limitBytes=0", "sinceSeconds=0", "sinceTime=today", "sinceSeconds=1&sinceTime=2026-01-01T00:00:00Z", "stream=Stderr"} {
		query, _ := url.ParseQuery(bad)
		if _, _, err := logOptions(query, now); !apierrors.IsBadRequest(err) {
			t.Errorf("%s: got %v, want BadRequest", bad, err)
		}
	}
	query, _ := url.ParseQuery("follow=1&tailLines=0&limitBytes=5&sinceSeconds=60")
	if o, limit, err := logOptions(query, now); err != nil || !o.GetFollow() || o.GetTail() != 0 || limit != 5 || o.GetSince().GetSeconds() != 940 {
		t.Errorf("got %v, %d, %v", o, limit, err)
	}
}

func TestLogWriterStampsEachLineOnceAndStopsAtTheLimit(t *testing.T) {
	const stamp = "1970-01-01T00:00:01.000000000Z "
	const want = stamp + "one line\n" + stamp + "an"
	response := new(controlpb.SubscribeLogsResponse)
	for _, fragment := range []string{"one ", "line\n", "another\n"} {
		response.Messages = append(response.Messages, &logspb.LogMessage{At: &timestamppb.Timestamp{Seconds: 1}, Data: []byte(fragment)})
	}
	recorder := httptest.NewRecorder()
	err := (&logWriter{w: recorder, timestamps: true, left: int64(len(want))}).write(response)
	if !errors.Is(err, errLimitReached) || recorder.Body.String() != want {
		t.Errorf("got %q, %v, want %q", recorder.Body, err, want)
	}
}

func TestLogTask(t *testing.T) {
	task := func(id string, state clusterpb.ContainerStatus_State) *clusterpb.Task {
		return &clusterpb.Task{Id: id, NodeId: "node", Status: &clusterpb.TaskStatus{Containers: []*clusterpb.ContainerStatus{{State: state}}}}
	}
	exited, waiting := task("exited", clusterpb.ContainerStatus_STATE_EXITED), task("waiting", clusterpb.ContainerStatus_STATE_UNSPECIFIED)
	running := task("running", clusterpb.ContainerStatus_STATE_RUNNING)
	for name, tt := range map[string]struct {
		task, predecessor, want *clusterpb.Task
		previous, fails         bool
	}{
		"running":         {task: running, predecessor: exited, want: running},
		"previous":        {task: running, predecessor: exited, previous: true, want: exited},
		"backing off":     {task: waiting, predecessor: exited, want: exited},
		"never restarted": {task: running, previous: true, fails: true},
		"creating":        {task: waiting, fails: true},
		"pulling again":   {predecessor: waiting, fails: true},
		"unscheduled":     {},
	} {
		p := view.Pod{Spec: &corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}}}, Task: tt.task, Previous: tt.predecessor}
		if got, err := logTask(p, "app", tt.previous); got != tt.want || apierrors.IsBadRequest(err) != tt.fails {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

// SubscribeLogs sends two lines, and a warning with the second one.
func (n *fakeNodes) SubscribeLogs(r *controlpb.SubscribeLogsRequest, stream controlpb.LogService_SubscribeLogsServer) error {
	n.requests <- r
	if r.GetTaskIds()[0] == "denied" {
		return errDenied
	}
	_ = stream.Send(&controlpb.SubscribeLogsResponse{Messages: []*logspb.LogMessage{{Data: []byte("one\n")}}})
	if r.GetTaskIds()[0] == "broken" {
		return io.ErrUnexpectedEOF
	}
	return stream.Send(&controlpb.SubscribeLogsResponse{Messages: []*logspb.LogMessage{{Data: []byte("two\n")}}, Warning: "slow"})
}

func TestLog(t *testing.T) {
	base, nodes := serve(t)
	for _, tt := range []struct {
		target, options, body string
		err                   error
	}{
		{"/web/log?stream=All", "container: main, tail: -1, follow: null, since: null", "one\ntwo\n", nil},
		{"/web/log?container=app&limitBytes=5&sinceTime=1970-01-01T00:00:09Z", "since: {seconds: 9}", "one\nt", nil},
		{"/pair/log?container=helper&follow=true", "container: helper, follow: true", "one\ntwo\n", nil},
		{"/done/log?follow=true", "follow: null", "one\ntwo\n", nil},
		{"/broken/log", "tail: -1", "one\n", io.ErrUnexpectedEOF},
		{"/pending/log", "", "", nil},
	} {
		if code, body, err := get(t, base+tt.target); code != http.StatusOK || body != tt.body || !errors.Is(err, tt.err) {
			t.Fatalf("%s: got %d %q, %v, want %q, %v", tt.target, code, body, err, tt.body, tt.err)
		}
		if tt.options != "" {
			kubetest.Match(t, tt.target, <-nodes.requests, kubetest.Nest("options", tt.options))
		}
	}
}

func TestWarningBeforeTheFirstLineFailsTheRequest(t *testing.T) {
	err := (&logWriter{w: httptest.NewRecorder()}).write(&controlpb.SubscribeLogsResponse{Warning: "the node is down"})
	kubetest.Equal(t, "reason", apierrors.ReasonForError(err), metav1.StatusReasonServiceUnavailable)
}
