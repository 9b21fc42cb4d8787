package streams

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/view"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// fakeNodes serves the calls that go to nodes.
type fakeNodes struct {
	insidepb.UnimplementedFinderServiceServer
	insidepb.UnimplementedInsideServiceServer
	controlpb.UnimplementedLogServiceServer
	statspb.UnimplementedStatsServiceServer

	// requests receives the first message of each stream, and each resize.
	requests chan proto.Message
}

var errDenied = status.Error(codes.PermissionDenied, "denied")

// FindContainer uses the target as the container's ID.
func (*fakeNodes) FindContainer(_ context.Context, r *insidepb.FindContainerRequest) (*insidepb.FindContainerResponse, error) {
	if r.GetTarget() == "denied" && r.GetCheckExec() {
		return nil, errDenied
	}
	return &insidepb.FindContainerResponse{NodeId: "a", ContainerId: r.GetTarget()}, nil
}

// fakeSource contains pods. It has a node for each pod, with the pod's labels.
type fakeSource []view.Pod

func (s fakeSource) Pods(string) []view.Pod { return slices.Clone(s) }

func (s fakeSource) Pod(_, name string) (view.Pod, bool) {
	if i := slices.IndexFunc(s, func(p view.Pod) bool { return p.Name == name }); i >= 0 {
		return s[i], true
	}
	return view.Pod{}, false
}

func (s fakeSource) Nodes() (list []*corev1.Node) {
	for _, p := range s {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: p.Name, Labels: p.Labels}}
		n.Status.NodeInfo.MachineID = p.Task.GetNodeId()
		n.Status.Conditions = []corev1.NodeCondition{{Status: corev1.ConditionTrue}}
		if p.Task.GetNodeId() == "" {
			n.Status.Conditions[0].Status = corev1.ConditionUnknown
		}
		list = append(list, n)
	}
	return list
}

// newHandler returns a handler for a fixed set of pods. A pod's name is also its label "app", and the ID of its task
// and its node.
func newHandler(t *testing.T) (*Handler, *fakeNodes) {
	t.Helper()
	const running = "status {containers {state: STATE_RUNNING} containers {state: STATE_RUNNING}} "
	var source fakeSource
	for _, p := range []struct{ name, spec, task string }{
		{"web", "", running},
		{"pair", "containers: [{name: app}, {name: helper, stdinOnce: true}]", running + `spec {containers {} containers {name: "helper"}}`},
		{"done", "", "status {state: TASK_STATE_COMPLETE containers {state: STATE_EXITED}}"},
		{"denied", "", running},
		{"broken", "", running},
		{"pending", "", ""},
	} {
		added := view.Pod{Name: p.name, Labels: map[string]string{"app": p.name}, Spec: &kubetest.New[*corev1.Pod](t, kubetest.Nest("spec", p.spec)).Spec}
		if p.task != "" {
			added.Task = kubetest.Merge(t, &clusterpb.Task{Id: p.name, NodeId: p.name}, p.task)
		}
		source = append(source, added)
	}
	nodes := &fakeNodes{requests: make(chan proto.Message, 16)}
	server, listener := grpc.NewServer(), bufconn.Listen(1<<16)
	insidepb.RegisterFinderServiceServer(server, nodes)
	insidepb.RegisterInsideServiceServer(server, nodes)
	controlpb.RegisterLogServiceServer(server, nodes)
	statspb.RegisterStatsServiceServer(server, nodes)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	conn, err := client.NewConn(listener.DialContext)
	kubetest.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return New(conn, source), nodes
}

// serve returns the URL of a server for /POD/SUBRESOURCE. It sends the text of an error as the response.
func serve(t *testing.T) (string, *fakeNodes) {
	t.Helper()
	h, nodes := newHandler(t)
	mux := http.NewServeMux()
	for name, handle := range map[string]func(http.ResponseWriter, *http.Request, string, string) error{
		"log": h.Log, "exec": h.Exec, "attach": h.Attach, "portforward": h.PortForward,
	} {
		mux.HandleFunc("/{pod}/"+name, func(w http.ResponseWriter, r *http.Request) {
			if err := handle(w, r, "shop", r.PathValue("pod")); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
			}
		})
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL, nodes
}

// get returns the status code and the body of a response, and the error that ended the body.
func get(t *testing.T, target string) (int, string, error) {
	t.Helper()
	response, err := http.Get(target)
	kubetest.Must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return response.StatusCode, string(body), err
}

func dial(t *testing.T, target, protocol string) *websocket.Conn {
	t.Helper()
	ws, err := websocket.Dial(strings.Replace(target, "http", "ws", 1), protocol, target)
	kubetest.Must(t, err)
	ws.PayloadType = websocket.BinaryFrame
	t.Cleanup(func() { _ = ws.Close() })
	return ws
}

// exchange sends frames, which start with their channel. It returns the content of each channel once the server has closed.
func exchange(t *testing.T, ws *websocket.Conn, frames ...string) map[byte]string {
	t.Helper()
	for _, frame := range frames {
		kubetest.Must(t, websocket.Message.Send(ws, []byte(frame)))
	}
	channels := make(map[byte]string)
	for frame := ""; websocket.Message.Receive(ws, &frame) == nil; {
		channels[frame[0]] += frame[1:]
	}
	return channels
}

func TestRejectedRequests(t *testing.T) {
	base, _ := serve(t)
	for target, want := range map[string]string{
		"/none/log":                        `pods "none" not found`,
		"/none/attach":                     `pods "none" not found`,
		"/none/portforward":                `pods "none" not found`,
		"/pair/log":                        "choose one of: [app helper]",
		"/web/log?container=helper":        "container helper is not valid for pod web",
		"/web/log?tailLines=x":             "tailLines: invalid value",
		"/web/log?previous=true":           "previous terminated container",
		"/web/exec?stdout=1":               "at least one command",
		"/web/attach?stdin=0&stdout=False": "at least 1 of stdin, stdout, stderr",
		"/web/attach?stderr=1&tty=1":       "at least 1 of stdin, stdout, stderr",
		"/pending/attach?stdin=1":          "does not have a host assigned",
		"/done/attach?stderr=1":            "is not running",
		"/denied/attach?stdout=1":          "denied",
		"/denied/portforward":              "denied",
		"/denied/log":                      "denied",
	} {
		if code, body, _ := get(t, base+target); code != http.StatusBadRequest || !strings.Contains(body, want) {
			t.Errorf("%s: got %d %s, want %s", target, code, body, want)
		}
	}
}
