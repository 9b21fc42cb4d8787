package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestValidateRejects(t *testing.T) {
	const joins = `network_mode:NETWORK_MODE_CONTAINER network_container:"a"`
	for _, tt := range []struct{ container, task, spec, want string }{
		{container: `env:"=1"`, want: "invalid environment variable: =1"},
		{container: `pre_stop{}`, want: "task.containers[0].pre_stop is available only to services"},
		{container: `mounts{target:"/a" pod{name:"a"}}`, want: "task.containers[0].mounts[0].pod is available only"},
		{container: `health{tcp:1 http:"1/"}`, want: "a container can have only one health check"},
		{task: `fs_group:0`, want: "task.fs_group is available only"},
		{task: `hostname:"a" uts:NAMESPACE_MODE_HOST`, want: "hostname and the UTS mode"},
		{task: `limits{memory_bytes:6291455}`, want: "Minimum memory limit allowed is 6MB"},
		{task: `limits{memory_bytes:6291456} reservations{memory_bytes:6291457}`, want: "less than memory reservation"},
		{task: `limits{nano_cpus:1}`, spec: `runtime{cpu_quota:1000}`, want: "Conflicting options: Nano CPUs and CPU Quota"},
		{task: `limits{nano_cpus:1}`, spec: `runtime{cpu_period:1000}`, want: "Conflicting options: Nano CPUs and CPU Period"},
		{spec: `runtime{cpu_period:999}`, want: "CPU cfs period"},
		{spec: `runtime{cpu_period:1000001}`, want: "CPU cfs period"},
		{spec: `runtime{cpu_quota:999}`, want: "CPU cfs quota"},
		{spec: `runtime{cpu_realtime_period:1 cpu_realtime_runtime:2}`, want: "cpu real-time runtime"},
		{spec: `auto_remove:true restart{condition:CONDITION_ALWAYS}`, want: "'AutoRemove' container with restart policy"},
		{spec: `network_mode:NETWORK_MODE_CONTAINER`, want: "invalid container format"},
		{task: `hostname:"a"`, spec: joins, want: "hostname and the network mode"},
		{task: `dns{servers:"::1"}`, spec: joins, want: "dns and the network mode"},
		{task: `hosts:"::1 a"`, spec: joins, want: "host-to-IP mapping and the network mode"},
	} {
		written := fmt.Sprintf(`task{containers{image:"a" %s} %s} %s`, tt.container, tt.task, tt.spec)
		s := new(standalonepb.Spec)
		if err := prototext.Unmarshal([]byte(written), s); err != nil {
			t.Fatal(err)
		}
		if err := validate(s); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", written, err, tt.want)
		}
	}
}

// TestEveryFieldIsClassified fails for a new field of a task's spec until the field is supported or listed here.
func TestEveryFieldIsClassified(t *testing.T) {
	servicesOnly := map[protoreflect.Name]string{
		"TaskSpec":      "restart placement networks userns labels named_ports subdomain fs_group service_account service_links unnamed_ports share_processes active_deadline",
		"ContainerSpec": "role name limits reservations drain_timeout readiness files concurrent expand startup post_start pre_stop non_root pull termination_log",
		"HealthCheck":   "assume_healthy host",
		"Resources":     "generic",
		"Mount":         "pod",
	}
	var check func(protoreflect.MessageDescriptor)
	check = func(m protoreflect.MessageDescriptor) {
		for i := range m.Fields().Len() {
			field := m.Fields().Get(i)
			if isSupported(field) == slices.Contains(strings.Fields(servicesOnly[m.Name()]), string(field.Name())) {
				t.Errorf("list %s either in supportedFields or in servicesOnly", field.FullName())
			}
			if isSupported(field) && field.Message() != nil && !field.IsMap() {
				check(field.Message())
			}
		}
	}
	check(new(clusterpb.TaskSpec).ProtoReflect().Descriptor())
}
