package spec

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

func taskWithTemplates(hostname string, env ...string) *clusterpb.Task {
	return &clusterpb.Task{
		Id: "tid", ServiceId: "sid", ServiceName: "web", NodeId: "nid", Slot: 3, ServiceLabels: map[string]string{"tier": "front"},
		Spec: &clusterpb.TaskSpec{Hostname: hostname, Containers: []*clusterpb.ContainerSpec{{Image: "nginx", Env: env}}},
	}
}

func TestExpand(t *testing.T) {
	node := template.Node{Hostname: "alpha", Platform: template.Platform{OS: "linux", Architecture: "x86_64"}}
	task := taskWithTemplates("{{.Service.Name}}-{{.Task.Slot}}", "A={{.Node.Hostname}}={{.Node.ID}}", "B=plain", "C={{.Task.Name}}", "{{.X}}=1")
	before := proto.CloneOf(task)
	got, err := Expand(task, node)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"web-3", "A=alpha=nid", "B=plain", "C=web.3.tid", "{{.X}}=1"}
	if diff := cmp.Diff(want, append([]string{got.GetSpec().GetHostname()}, pod.Main(got.GetSpec()).GetEnv()...)); diff != "" {
		t.Error(diff)
	}
	if !proto.Equal(before, task) {
		t.Error("the shared task was modified")
	}
	for name, tt := range map[string]struct {
		task *clusterpb.Task
		want string
	}{
		"invalid node hostname":              {taskWithTemplates("{{.Node.Hostname}}"), `hostname "a b": use 1 to 63`},
		"hostname too long":                  {taskWithTemplates("{{.Task.Name}}-" + strings.Repeat("h", 60)), "use 1 to 63"},
		"missing label":                      {taskWithTemplates("", "OK=1", "SECRET=hush{{.Service.Labels.no}}"), "environment variable 2: the service has no label no"},
		"variable exceeds the kernel limit":  {taskWithTemplates("", "SECRET="+strings.Repeat("x", 128<<10-20)+"{{.Task.Name}}{{.Task.Name}}{{.Task.Name}}"), "environment variable 1: its template expands to"},
		"template meant for another program": {taskWithTemplates("", "SECRET={{.Names}}"), "environment variable 1: unknown field .Names"},
	} {
		_, err := Expand(tt.task, template.Node{Hostname: "a b"})
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "SECRET") || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
}

// TestValidateServiceTemplates checks that service validation rejects a template that no task could
// expand.
func TestValidateServiceTemplates(t *testing.T) {
	tests := map[string]struct {
		hostname string
		env      string
		want     string
	}{
		"good":                           {"{{.Node.Hostname}}-{{.Task.Slot}}", "A={{.Service.Labels.tier}}", ""},
		"a bad hostname":                 {"{{.Node.Hostname}} {{.Task.Slot}}", "A=", `hostname "node 1": use 1 to 63`},
		"an unknown field":               {"{{.Host}}", "A=", "hostname: unknown field .Host"},
		"hostname too long for any task": {"{{.Task.Name}}." + strings.Repeat("h", 40), "A=", "use 1 to 63"},
		"error names the variable":       {"", "A={{.Service.Labels.none}}", `environment variable "A": the service has no label none`},
		"unclosed action":                {"", "A={{", `environment variable "A": unclosed action`},
		"escaped braces":                 {"", `A={{"{{"}}.Name}}`, ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := &clusterpb.ServiceSpec{
				Name: "web", Labels: map[string]string{"tier": "front"}, Task: taskWithTemplates(tt.hostname, tt.env).GetSpec(),
				Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 1}},
			}
			err := ValidateService(s)
			if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("%v, want %q", err, tt.want)
			}
		})
	}
}

func TestNamesLabels(t *testing.T) {
	for want, task := range map[bool]*clusterpb.Task{true: taskWithTemplates("", "A=1", "B={{ .Service.Labels.x }}"), false: taskWithTemplates("{{.Service.Name}}", "A=.Labels")} {
		if got := NamesLabels(task.GetSpec(), nil); got != want {
			t.Errorf("%v: %v", task, got)
		}
	}
}
