package spec

import (
	"maps"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// specOf returns a service with one container, given the text of its service, task and container fields.
func specOf(t *testing.T, service, task, container string) *clusterpb.ServiceSpec {
	t.Helper()
	s := new(clusterpb.ServiceSpec)
	text := `name:"web" replicated{replicas:2} ` + service + ` task{containers{image:"nginx" ` + container + `} ` + task + `}`
	if err := prototext.Unmarshal([]byte(text), s); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestValidatePodFields(t *testing.T) {
	for _, tt := range []struct{ service, task, container, want string }{
		{container: `startup{grpc:"9000/a.B"} readiness{http:"80/" https:true headers:"Host: x" successes:2} user:":5" pre_stop{sleep{}}`},
		{container: `startup{}`, want: "the startup check has nothing to check"},
		{container: `startup{grpc:"x"}`, want: "use PORT[/SERVICE]"},
		{container: `startup{grpc:"1" tcp:1}`, want: "only one startup check"},
		{container: `health{tcp:1 https:true}`, want: "is not an http check"},
		{container: `health{http:"1" headers:"a b: c"}`, want: "health header 1"},
		{container: `health{tcp:1 successes:2}`, want: "only a readiness check"},
		{container: `readiness{tcp:1 assume_healthy:true}`, want: "only a health check"},
		{container: `readiness{tcp:1 initial_delay{seconds:-1}}`, want: "readiness initial delay"},
		{container: `post_start{commands{command:["sh","-c","a\nb"] user:"0:0" dir:"/" env:"A=a\nb"}}`},
		{container: `post_start{commands{command:"a"} sleep{}}`, want: "cannot have an action"},
		{container: `post_start{commands{command:"a"} commands{}}`, want: "post-start command 2 is empty"},
		{container: `pre_stop{commands{command:"a" dir:"tmp"}}`, want: "pre-stop command 1: working directory"},
		{container: `pre_stop{commands{command:"a" env:"A"}}`, want: "use NAME=VALUE"},
		{container: `pre_stop{commands{command:"a" user:"a b"}}`, want: "NAME or UID"},
		{container: `pre_stop{commands{command:"a" user:"70000"}}`, task: `userns:true`, want: "user or group 70000"},
		{container: `post_start{}`, want: "either an action or a time"},
		{container: `pre_stop{action{test:"CMD"}}`, want: "pre-stop test CMD"},
		{container: `concurrent:true`, want: "only a sidecar"},
		{container: `mounts{target:"/a" pod{name:"a" size_bytes:1}}`, want: "only a volume in memory"},
		{container: `mounts{target:"/a" pod{name:"a" subpath:"../b"}}`, want: "does not escape"},
		{container: `mounts{target:"/a" pod{name:"a"}} mounts{target:"/b" pod{name:"a" memory:true}}`, want: "the same memory and size"},
		{task: `containers{image:"a" name:"a" role:ROLE_INIT pre_stop{sleep{}}}`, want: "runs to completion"},
		{task: `share_processes:true pid:NAMESPACE_MODE_HOST`, want: "shared PID namespace"},
		{container: `termination_log{path:"/a/../b"}`, want: "termination log"},
		{task: `fs_group:4294967295`, want: "file system group"},
		{task: `labels{key:"a" value:"{{.Task.Nope}}"}`, want: "task label a"},
		{task: `named_ports{name:"http"}`, want: "use 1 to 65535"},
		{task: `subdomain:"a.b"`, want: "subdomain"},
		{task: `placement{node_selectors{requirements{key:"zone" values:"a"}}}`, want: "unknown node attribute"},
		{task: `placement{preferred_nodes{weight:101}}`, want: "use 1 to 100"},
		{task: `placement{task_affinities{}}`, want: "unknown node attribute"},
		{service: `slot_order:SLOT_ORDER_PARALLEL update{order:ORDER_START_FIRST}`, want: "one task per slot"},
	} {
		err := ValidateService(specOf(t, tt.service, tt.task, tt.container))
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestPodTemplates(t *testing.T) {
	s := specOf(t, `task_labels{key:"b" value:"{{x}}"}`, `hostname:"web-{{.Task.ShortID}}" labels{key:"a" value:"{{.Task.Ordinal}}"}`,
		`env:"A={{.Task.IP}} {{.Node.IP}} {{.Task.Run}}" mounts{target:"/d" volume{volume{name:"d-{{.Task.Ordinal}}"}}}`)
	task, node := example(s)
	if got, want := TaskLabels(s, task, nil), map[string]string{"a": "0", "b": "{{x}}"}; !maps.Equal(got, want) {
		t.Errorf("labels = %v, want %v", got, want)
	}
	task, err := Expand(task, node)
	if err != nil {
		t.Fatal(err)
	}
	got := []string{task.GetSpec().GetHostname(), pod.Main(task.GetSpec()).GetEnv()[0], OwnVolumes(task, 1)[0]}
	got = append(got, SingleWriterStorage(s)...)
	if got, want := strings.Join(got, ", "), "web-01234567, A=192.0.2.2 192.0.2.1 0, d-0, volume d-{{.Task.Ordinal}}"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStartupAllowsAllRetries(t *testing.T) {
	h := Startup(pod.Main(specOf(t, "", "", `startup{tcp:1 interval{seconds:10} retries:30}`).GetTask()))
	if h.GetStartPeriod().AsDuration() != 5*time.Minute || h.GetRetries() != 1 {
		t.Errorf("got %v", h)
	}
}

func TestPodFieldsReplaceTasks(t *testing.T) {
	const a, b = `files{kind:FILE_KIND_SECRET name:"a" env:true} `, `files{kind:FILE_KIND_SECRET name:"b" env:true} `
	for old, next := range map[string]string{`readiness{tcp:1}`: `readiness{tcp:1 successes:2}`, a + b: b + a} {
		x, y := specOf(t, "", "", old).GetTask(), specOf(t, "", "", next).GetTask()
		if SameTask(x, y, nil, nil) || !SameTask(x, proto.CloneOf(x), nil, nil) {
			t.Errorf("%s and %s are not distinguished", old, next)
		}
	}
}
