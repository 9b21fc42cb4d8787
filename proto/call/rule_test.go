package call_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	_ "github.com/muster/muster/proto/access/v1"
	_ "github.com/muster/muster/proto/audit/v1"
	_ "github.com/muster/muster/proto/autoscale/v1"
	_ "github.com/muster/muster/proto/backup/v1"
	_ "github.com/muster/muster/proto/ca/v1"
	"github.com/muster/muster/proto/call"
	_ "github.com/muster/muster/proto/containers/v1"
	_ "github.com/muster/muster/proto/control/v1"
	_ "github.com/muster/muster/proto/dispatch/v1"
	_ "github.com/muster/muster/proto/events/v1"
	_ "github.com/muster/muster/proto/inside/v1"
	_ "github.com/muster/muster/proto/kube/v1"
	_ "github.com/muster/muster/proto/logs/v1"
	_ "github.com/muster/muster/proto/member/v1"
	_ "github.com/muster/muster/proto/node/v1"
	_ "github.com/muster/muster/proto/oidc/v1"
	_ "github.com/muster/muster/proto/quorum/v1"
	_ "github.com/muster/muster/proto/recovery/v1"
	_ "github.com/muster/muster/proto/replica/v1"
	_ "github.com/muster/muster/proto/routestats/v1"
	_ "github.com/muster/muster/proto/samples/v1"
	_ "github.com/muster/muster/proto/standalone/v1"
	_ "github.com/muster/muster/proto/stats/v1"
	_ "github.com/muster/muster/proto/system/v1"
	_ "github.com/muster/muster/proto/traffic/v1"
	_ "github.com/muster/muster/proto/upgrade/v1"
	_ "github.com/muster/muster/proto/why/v1"
)

// services returns every service declared in muster's proto files.
func services(t *testing.T) (all []protoreflect.ServiceDescriptor) {
	t.Helper()
	files, err := filepath.Glob("../*/v1/*.proto")
	if err != nil || len(files) == 0 {
		t.Fatalf("proto files: %v, %v", files, err)
	}
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), "\nservice ") {
			continue
		}
		d, err := protoregistry.GlobalFiles.FindFileByPath(filepath.ToSlash(strings.TrimPrefix(f, "../")))
		if err != nil {
			t.Fatalf("%s: %v: import its package in this test", f, err)
		}
		for i := range d.Services().Len() {
			all = append(all, d.Services().Get(i))
		}
	}
	return all
}

// TestEveryMethodHasARule fails for a method whose proto file does not specify its effect, its
// allowed callers and which node serves it.
func TestEveryMethodHasARule(t *testing.T) {
	for _, s := range services(t) {
		for i := range s.Methods().Len() {
			name := "/" + string(s.FullName()) + "/" + string(s.Methods().Get(i).Name())
			if _, ok := call.Lookup(name); !ok {
				t.Errorf("%s: set (call.v1.effect), (call.v1.answer) and (call.v1.callers)", name)
			}
		}
	}
}

// A worker with read access can see task placement, but nothing that would widen its access: no tokens,
// secrets, configs, logs or volumes. Streaming methods are excluded, because an open stream would continue
// after read access is revoked.
func TestMethodsAllowedToReaders(t *testing.T) {
	var got []string
	for _, s := range services(t) {
		for i := range s.Methods().Len() {
			name := string(s.Methods().Get(i).Name())
			if rule, _ := call.Lookup("/" + string(s.FullName()) + "/" + name); rule.Callers&call.Reader != 0 {
				got = append(got, name)
				if !rule.Leader {
					t.Errorf("%s: must be served by the leader, because only the leader checks grants", name)
				}
			}
		}
	}
	const want = "ListNetworks GetNetwork ListNodes GetNode ListServices GetService ListTasks GetTask"
	if strings.Join(got, " ") != want {
		t.Errorf("readers may call %v, want %s", got, want)
	}
}

func TestLookup(t *testing.T) {
	users := call.Manager | call.Local
	tests := map[string]call.Rule{
		"/ca.v1.CAService/GetRootCA":                 {Leader: true, Callers: call.Anyone, Permission: "read cluster"},
		"/ca.v1.CAService/IssueNodeCertificate":      {Write: true, Leader: true, Callers: call.Anyone, Audited: true},
		"/control.v1.ClusterService/GetJoinToken":    {Leader: true, Callers: users, Permission: "manage cluster", Audited: true},
		"/control.v1.ClusterService/RotateJoinToken": {Write: true, Leader: true, Callers: users, Permission: "manage cluster", Audited: true},
		"/control.v1.NodeService/ListNodes":          {Leader: true, Stale: true, Callers: users | call.Reader, Permission: "read node"},
		"/control.v1.NodeService/RemoveNode":         {Write: true, Leader: true, Callers: users, Permission: "remove node", Audited: true},
		"/control.v1.ServiceService/FollowService":   {Leader: true, Stream: true, Callers: users, Permission: "read service"},
		"/control.v1.ServiceService/ControlRollout":  {Write: true, Leader: true, Callers: users, Permission: "update service", Audited: true},
		"/control.v1.LogService/SubscribeLogs":       {Leader: true, Stream: true, Callers: users, Permission: "logs service"},
		"/control.v1.ImageService/PullImage":         {Write: true, Stream: true, Callers: call.Local, Permission: "manage image", Audited: true},
		"/control.v1.ImageService/ListImages":        {Callers: call.Local, Permission: "read image"},
		"/dispatch.v1.DispatcherService/Session":     {Write: true, Stream: true, Callers: call.AnyNode},
		"/logs.v1.LogsService/PublishLogs":           {Leader: true, Stream: true, Callers: call.AnyNode},
		"/member.v1.MemberService/AddManager":        {Write: true, Leader: true, Callers: call.Manager, Audited: true},
		"/member.v1.MemberService/Leave":             {Write: true, Leader: true, Callers: call.AnyNode, Audited: true},
		"/node.v1.LocalService/LeaveCluster":         {Write: true, Callers: call.Local, Audited: true},
		"/node.v1.PeerService/FetchBlob":             {Stream: true, Callers: call.AnyNode},
		"/node.v1.TraceService/TryConnection":        {Target: true, Callers: call.Manager},
	}
	for method, want := range tests {
		if got, ok := call.Lookup(method); !ok || got != want {
			t.Errorf("%s: %+v, %v; want %+v", method, got, ok, want)
		}
	}
	for _, none := range []string{
		"", "/", "x", "/x/y", "/control.v1.NodeService", "/control.v1.NodeService/", "/control.v1.NodeService/Other",
		"/control.v1/NodeView", "/google.protobuf/Timestamp", "//control.v1.NodeService/ListNodes",
		"/control.v1/NodeService/ListNodes", "/control/v1.NodeService/ListNodes", "/control.v1.NodeService.ListNodes",
	} {
		if got, ok := call.Lookup(none); ok || got != (call.Rule{}) {
			t.Errorf("%q: %+v, %v; want nothing", none, got, ok)
		}
	}
}

func TestCallersString(t *testing.T) {
	for set, want := range map[call.Callers]string{
		0:                             "nobody",
		call.Local:                    "the local socket",
		call.Manager | call.Local:     "managers and the local socket",
		call.AnyNode:                  "workers and managers",
		call.Anyone:                   "nodes without a certificate, workers, managers and the local socket",
		call.Anonymous | call.Manager: "nodes without a certificate and managers",
	} {
		if got := set.String(); got != want {
			t.Errorf("%d is called %q, want %q", set, got, want)
		}
	}
}
